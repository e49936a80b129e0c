import { createManualClock, memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, type JoinTokens, openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it, vi } from 'vitest'
import { closedAtEnd, listen, newCsr, newGrant } from '../machine/support.ts'
import { ANONYMOUS, send, V1, watchWarnings } from './support.ts'

async function openBlocks() {
  const shared = { store: memoryStore(), clock: createManualClock(), unlockKey: generateUnlockKey() }
  const ca = closedAtEnd(await openCa(shared))
  const tokens = closedAtEnd(await openJoinTokens({ ...shared, trustBundle: ca.trustBundle }))
  return { shared, ca, tokens, me: closedAtEnd(await openIdentity({ ...shared, ca })) }
}

const bound = (tokens: JoinTokens, name: PropertyKey): unknown =>
  (Reflect.get(tokens, name) as () => unknown).bind(tokens)
const WRAPPERS: Record<string, (tokens: JoinTokens) => unknown> = {
  'a proxy that expects only names': (tokens) =>
    new Proxy(tokens, { get: (_, name: string) => bound(tokens, name.trim()) }),
  'a copy with bound members': (tokens) =>
    Object.fromEntries(Reflect.ownKeys(tokens).map((name) => [name, bound(tokens, name)])),
  'an object that inherits them': (tokens) => Object.create(tokens) as unknown,
}

describe('serveHttps with wrapped blocks', () => {
  it.for(Object.entries(WRAPPERS))('probes the tokens behind %s', async ([, wrap]) => {
    const { me, tokens } = await openBlocks()
    watchWarnings()
    const url = await listen(me.serveHttps({ tokens: wrap(tokens) as JoinTokens }))
    const probe = { ...ANONYMOUS, path: `${V1}health` }
    expect(await send(url, probe, '')).toEqual([200, '{}'])
    await tokens.close()
    expect(await send(url, probe, '')).toEqual([503, '{}'])
  })

  it('passes on a frozen refusal of ca.sign', async () => {
    const { ca, me, tokens } = await openBlocks()
    vi.spyOn(ca, 'sign').mockRejectedValue(Object.freeze(Object.assign(new Error('no'), { code: 'TOKEN_VETO' })))
    const { token } = await tokens.create({ role: 'worker' })
    const url = await listen(me.serveHttps({ tokens }))
    const body = JSON.stringify({ token, csr: await newCsr() })
    expect(await send(url, { ...ANONYMOUS, method: 'POST', path: `${V1}join` }, body)).toEqual([
      403,
      '{"code":"TOKEN_VETO"}',
    ])
  })
})

describe("secrets.assignments at a host's own route", () => {
  it('does not wait if the worker holds an old list, or if the CA is closed', async () => {
    const [{ ca, shared }, grant] = [await openBlocks(), newGrant()]
    const secrets = closedAtEnd(await openSecrets({ ...shared, ca }))
    await ca.sign(await newCsr(), grant)
    const { clusterId } = ca
    const poll = async (after: string, nodeId = grant.nodeId): Promise<string> =>
      (JSON.parse(await secrets.assignments({ nodeId, clusterId }, after)) as { held: string }).held
    const old = await poll('')
    await shared.clock.advance(7_200_000)
    // The first four nodes read before they wait, whatever list they hold.
    for (const { nodeId, ...rest } of Array.from({ length: 4 }, () => newGrant())) {
      await ca.sign(await newCsr(), { nodeId, ...rest })
      void poll(await poll('', nodeId), nodeId).catch(() => undefined)
    }
    const fresh = await poll(old)
    expect(fresh).not.toBe(old)
    await ca.close()
    await expect(poll(fresh)).rejects.toThrowCode('ALREADY_CLOSED')
  })
})
