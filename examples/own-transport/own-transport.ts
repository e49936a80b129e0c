// The same two roles for a host with a transport of its own, such as gRPC. Your code carries three requests.
import type { RequestOptions } from 'node:https'
import { type CaOptions, type Identity, openCa, openIdentity, type Store } from 'leastwise/identity/node'
import { openSecrets, type ReceiveSecretsOptions, receiveSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'

/** The place of a node's own key. */
type Home = { directory: string } | { store: Store }

/** All servers get the same store and unlock key. */
type Shared = { store: Store; unlockKey: string } & WithClock

export type Body = { csr: string; token: string; after: string }

/** Sends one request to a server. `via` verifies that server, and presents the worker's certificate. */
export type Post = (path: string, body: Partial<Body>, via: RequestOptions) => Promise<string>

type WithClock = Pick<CaOptions, 'clock'>

export async function openServer(home: Home & WithClock, shared: Shared) {
  const ca = await openCa({ ...shared, lifetimeMs: 86_400_000 })
  const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
  const secrets = await openSecrets({ ...shared, ca })
  const me = await openIdentity({ ...home, unlockKey: shared.unlockKey, ca })

  async function join(csr: string, token: string) {
    const grant = await tokens.redeem(token, { csr })
    const certificate = await ca.sign(csr, grant)
    // The token may have been revoked while the CA signed. The same request costs no further use.
    await tokens.redeem(token, { csr })
    return certificate
  }

  /** Id, role and zone come from a token or a certificate, and never from the body. */
  async function answer(path: string, { csr, token, after }: Body, peerOf: () => ReturnType<Identity['peerOf']>) {
    if (path === '/join') return await join(csr, token)
    if (path === '/renew') return await ca.renew(csr, peerOf)
    return await secrets.assignments(peerOf(), after)
  }

  async function invite(zone: string) {
    const { token } = await tokens.create({ role: 'worker', zone })
    return { token, trustBundle: ca.trustBundle }
  }

  async function close(): Promise<void> {
    for (const block of [me, secrets, tokens, ca]) await block.close()
  }

  return { ca, tokens, secrets, me, answer, invite, close }
}

/** Only the first start needs the token and the trust bundle of an invitation. */
export async function openWorker(options: Home & WithClock & { token?: string; trustBundle?: string }, post: Post) {
  const me = await openIdentity({
    ...options,
    join: (csr, via) => post('/join', { csr, token: options.token }, via),
    renew: (csr, via) => post('/renew', { csr }, via),
  })

  function work(run: ReceiveSecretsOptions['run'], signal?: AbortSignal) {
    const ask: ReceiveSecretsOptions['ask'] = (after, via) => post('/work', { after }, via)
    return receiveSecrets({ identity: me, ask, run, signal }).finally(me.close)
  }

  return { me, work }
}
