// A caller also signs its proof with a sealed key of its zone, so that no manager can impersonate it.
// The caller needs a reader key, and sends the headers of `vouchedHeaders(agent, { method, url, body })`.
// The server calls `vouchedPeerOf` with a `Map` from each zone to the text of its public key.
import { createPrivateKey, sign, verify } from 'node:crypto'

// The first part of a proof has the node's certificate.
const signerOf = (proof) => Buffer.from(proof.split('.')[0])

export async function vouchedHeaders(agent, request) {
  const key = createPrivateKey(await agent.secrets.get('voucher-key'))
  const { dpop } = await agent.http.headers(request)
  return { dpop, voucher: sign(null, signerOf(dpop), key).toString('base64url') }
}

export async function vouchedPeerOf(agent, request, publicKeys) {
  const peer = await agent.http.peerOf(request)
  const key = publicKeys.get(peer?.zone)
  const { headers } = request
  const { dpop, voucher = '' } = headers instanceof Headers ? Object.fromEntries(headers) : headers
  return key && verify(null, signerOf(dpop), key, Buffer.from(voucher, 'base64url')) ? peer : null
}
