// The two roles. They know no transport, so their tests need no network.
import type { RequestOptions } from 'node:https'
import { type CaOptions, type Identity, openCa, openIdentity, type Store } from 'leastwise/identity/node'
import { openSecrets, type ReceiveSecretsOptions, receiveSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'

export type Body = { csr: string; token: string; after: string }
export type Post = (path: string, body: Partial<Body>, via: RequestOptions) => Promise<string>
/** The place of a machine's own key. */
type Home = ({ directory: string } | { store: Store }) & Pick<CaOptions, 'clock'>

/** All managers get the same store and unlock key. */
export async function openManager(home: Home, shared: { store: Store; unlockKey: string } & Pick<CaOptions, 'clock'>) {
  const ca = await openCa({ ...shared, lifetimeMs: 86_400_000 })
  const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
  const secrets = await openSecrets({ ...shared, ca })
  const me = await openIdentity({ ...home, unlockKey: shared.unlockKey, ca })
  // Id, role and zone come from a token or a certificate, and never from the body.
  async function answer(path: string, { csr, token, after }: Body, peerOf: () => ReturnType<Identity['peerOf']>) {
    if (path === '/join') return await ca.sign(csr, await tokens.redeem(token, { csr }))
    return await (path === '/renew' ? ca.renew(csr, peerOf) : secrets.assignments(peerOf(), after))
  }
  const invite = async (zone: string) => {
    const { token } = await tokens.create({ role: 'worker', zone })
    return { token, trustBundle: ca.trustBundle }
  }
  const close = async () => void (await Promise.all([me, secrets, tokens, ca].map((block) => block.close())))
  return { ca, secrets, me, answer, invite, close }
}

/** Only the first start needs the token and the trust bundle of an invitation. */
export async function openWorker(options: Home & { token?: string; trustBundle?: string }, post: Post) {
  const me = await openIdentity({
    ...options,
    join: (csr, via) => post('/join', { csr, token: options.token }, via),
    renew: (csr, via) => post('/renew', { csr }, via),
  })
  const work = (run: ReceiveSecretsOptions['run'], signal?: AbortSignal) =>
    receiveSecrets({ identity: me, ask: (after, via) => post('/work', { after }, via), run, signal }).finally(me.close)
  return { me, work }
}
