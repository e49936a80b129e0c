// A host of the blocks as the manual shows it: a CA, its tokens, and an HTTPS server with the routes of a manager.
import { createPrivateKey } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import type { RequestOptions } from 'node:https'
import { json } from 'node:stream/consumers'
import { createCsr, type Role } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, type Identity, memoryStore, openIdentity } from 'leastwise/identity/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { ask, closedAtEnd, memoryCa, serve } from './support.ts'

/** A private key in PEM, with its request. */
export async function newKey(): Promise<{ readonly key: string; readonly csr: string }> {
  const signer = createNodeKey()
  const key = createPrivateKey({ key: Buffer.from(exportPrivateKey(signer)), format: 'der', type: 'pkcs8' })
  return { key: key.export({ format: 'pem', type: 'pkcs8' }), csr: (await createCsr(signer)).pem }
}

/** Posts JSON. An error code in the answer becomes the message of an error. */
export async function post(url: string, options: RequestOptions, body: object = {}): Promise<string> {
  const answer = await ask(url, options, JSON.stringify(body))
  if (/^[A-Z_]*$/.test(answer)) throw new Error(answer)
  return answer
}

export async function openHost(options: Parameters<typeof memoryCa>[0] = {}) {
  const ca = await memoryCa(options)
  const tokens = closedAtEnd(await openJoinTokens({ store: memoryStore(), trustBundle: () => ca.trustBundle }))
  const manager = closedAtEnd(await openIdentity({ store: memoryStore(), ca }))
  const url = await serve(manager, async (incoming: IncomingMessage) => {
    const { csr, token } = (await json(incoming)) as Record<'csr' | 'token', string>
    if (incoming.url === '/join') return await ca.sign(csr, await tokens.redeem(token, { csr }))
    if (incoming.url === '/renew') return await ca.renew(csr, () => manager.peerOf(incoming))
    return manager.peerOf(incoming, { role: 'worker', zone: 'pay' }).zone ?? ''
  })
  const call = async (path: string, via: RequestOptions, body: object = {}): Promise<string> =>
    await post(url + path, via, body)
  const join = async (terms: { readonly role?: Role; readonly zone?: string } = {}): Promise<Identity> => {
    const { token } = await tokens.create({ role: 'worker', ...terms })
    return closedAtEnd(
      await openIdentity({
        store: memoryStore(),
        token,
        trustBundle: ca.trustBundle,
        join: async (csr, via) => await call('/join', via, { csr, token }),
        renew: async (csr, via) => await call('/renew', via, { csr }),
        onRenewalFailed: () => undefined,
      }),
    )
  }
  return { ca, tokens, manager, url, call, join }
}
