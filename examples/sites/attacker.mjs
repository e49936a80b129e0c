// What the holder of a root key can forge. Only the demonstration needs this file.
import { createPrivateKey } from 'node:crypto'
import { once } from 'node:events'
import { createServer, request } from 'node:https'
import { text } from 'node:stream/consumers'
import { createCsr, issueCertificate, openAuthority, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, systemDigest, systemRandom, systemVerifier } from 'leastwise/identity/node'
import { signEvictionList } from 'leastwise/identity/parts'

const HOUR_MS = 3_600_000
const ports = () => ({ now: Date.now(), random: systemRandom, digest: systemDigest, verifier: systemVerifier })

function pemOf(key) {
  const parsed = createPrivateKey({ key: Buffer.from(exportPrivateKey(key)), format: 'der', type: 'pkcs8' })
  return parsed.export({ format: 'pem', type: 'pkcs8' })
}

/** Returns the body of the response. A refusal throws an error with the server's code. */
export async function call(url, options, message = {}) {
  const sent = request(url, { ...options, method: 'POST', signal: AbortSignal.timeout(60_000) })
  const [response] = await once(sent.end(JSON.stringify(message)), 'response')
  const body = await text(response)
  if (response.statusCode === 200) return body
  throw Object.assign(new Error(`the server has refused: ${body}`), { code: /[A-Z_]{4,}/.exec(body)?.[0] })
}

/** Asks a server for the secrets of a worker, and returns their values. */
export async function readSecrets(server, options, message = { after: '' }) {
  const { set } = JSON.parse(await call(`${server.url}/.leastwise/v1/secrets`, options, message))
  const secrets = JSON.parse(set).changes.flatMap(({ item }) => item.secret ?? [])
  return secrets.map(({ value }) => Buffer.from(value, 'base64').toString()).sort((a, b) => a.localeCompare(b))
}

/** Renews a certificate, asks for another zone or role in it, and returns what the server has issued. */
export async function renewAs(server, options, wishes) {
  const message = { ...wishes, csr: (await createCsr(createNodeKey())).pem }
  return JSON.parse(await call(`${server.url}/.leastwise/v1/renew`, options, message)).certificate
}

/** Creates a root, and keeps its key. A server that is opened with `caOptions` is thus compromised. */
export async function createAttacker() {
  const signer = createNodeKey()
  const certificate = await selfSignedRoot(signer, ports())
  const authority = await openAuthority({ certificate, signer }, ports())

  /** Returns TLS options with a forged certificate that has all names of a node. */
  async function forge({ clusterId, nodeId, role, zone }) {
    const key = createNodeKey()
    const grant = { clusterId, nodeId, role, ...(zone && { zone }), lifetimeMs: HOUR_MS }
    const leaf = await issueCertificate(authority, await createCsr(key), grant, ports())
    return { key: pemOf(key), cert: leaf.pem, rejectUnauthorized: false, agent: false }
  }

  /** Lets a worker call a server with a forged certificate, as if the attacker had taken the real one's address. */
  async function poseAsServer(server, worker) {
    const impostor = createServer(await forge(server.me), (_request, response) => response.end('accepted'))
    await once(impostor.listen(0, '127.0.0.1'), 'listening')
    try {
      return await call(`https://127.0.0.1:${impostor.address().port}`, worker.clientOptions())
    } finally {
      impostor.close().closeAllConnections()
    }
  }

  /** Signs a list that evicts a node, and hands it to that node. */
  async function evict(identity) {
    const { clusterId, nodeId } = identity
    const at = Math.floor(Date.now() / 1000) * 1000
    const evictions = [{ kind: 'node', nodeId, reason: 'unspecified', at, until: at + HOUR_MS }]
    const list = { clusterId, sequence: 2 ** 47, base: 0, issuedAt: at, validUntil: at + HOUR_MS, evictions }
    await identity.updateEvictions(Buffer.from(await signEvictionList(list, { signer, chain: [] })).toString('base64'))
    return identity.isEvicted ? 'evicted' : 'ignored'
  }

  return { caOptions: { root: certificate.pem, key: pemOf(signer) }, forge, poseAsServer, evict }
}
