import { createManualClock, memoryStore, openCa, openIdentity, type Store } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it, vi } from 'vitest'
import { until } from '../../support/until.ts'
import { closedAtEnd, listen, newCsr, newGrant } from '../machine/support.ts'
import { ANONYMOUS, openServer, send, V1, watchWarnings } from './support.ts'

const probe = async (url: string, method = 'GET', path = `${V1}health`): Promise<string> =>
  (await send(url, { ...ANONYMOUS, method, path }, '')).join(' ')

/** Opens a server whose store calls `onCall` first, with the name of the block. */
async function openWatchedServer() {
  const [inner, clock, onEvent] = [memoryStore(), createManualClock(), vi.fn()]
  const onCall = vi.fn<(block: string) => unknown>()
  const first = async (name: string): Promise<unknown> => await onCall(name)
  const store: Store = {
    read: async (...call) => await first(call[0]).then(async () => await inner.read(...call)),
    append: async (...call) => await first(call[0]).then(async () => await inner.append(...call)),
  }
  const shared = { store, clock, onEvent, unlockKey: generateUnlockKey() }
  const ca = closedAtEnd(await openCa({ ...shared, lifetimeMs: 3_600_000 }))
  const tokens = closedAtEnd(await openJoinTokens({ ...shared, trustBundle: ca.trustBundle }))
  const secrets = closedAtEnd(await openSecrets({ ...shared, ca }))
  const me = closedAtEnd(await openIdentity({ ...shared, ca }))
  const server = me.serveHttps({ tokens, secrets })
  const breakStore = (block: string): unknown =>
    onCall.mockImplementation((name) => {
      if (name.startsWith(block)) throw Object.assign(new Error('no login'), { code: 'TOKEN_EXPIRED' })
    })
  return { ca, me, clock, server, onCall, onEvent, breakStore, url: await listen(server), warnings: watchWarnings() }
}

describe('the readiness route of serveHttps', () => {
  it('takes any method without a certificate, and opens nothing else to an external attacker', async () => {
    const { url, reached } = await openServer()
    for (const method of ['GET', 'OPTIONS', 'POST']) expect(await probe(url, method)).toBe('200 {}')
    expect(await probe(url, 'HEAD')).toBe('200 ')
    for (const path of ['/health', `${V1}health/../../../admin`, `/admin?${V1}health`, `${V1}trust`])
      expect(await probe(url, 'GET', path)).toMatch(/^403/)
    expect(reached).toEqual([])
  })

  it.for(['ca', 'tokens', 'secrets'])('gives 503 and no event while the store of %s is down', async (block) => {
    const { url, onCall, onEvent, breakStore } = await openWatchedServer()
    onEvent.mockClear()
    breakStore(block)
    expect(await probe(url)).toBe('503 {}')
    onCall.mockReset()
    await until('readiness', async () => (await probe(url)) === '200 {}')
    expect(onEvent).not.toHaveBeenCalled()
  })

  it.for(['evicted', 'demoted', 'has expired'])(
    'gives 503 for a server that cannot renew, and warns "%s"',
    async (why) => {
      const { ca, me, url, clock, breakStore, warnings } = await openWatchedServer()
      await ca.sign(await newCsr(), newGrant('manager'))
      const { expiresAt } = (await ca.node(me.nodeId))!
      breakStore('identity')
      if (why === 'evicted') await ca.evict(me.nodeId)
      else await (why === 'demoted' ? ca.setRole(me.nodeId, 'worker') : clock.advance(expiresAt + 1 - clock.now()))
      expect(await probe(url)).toBe('503 {}')
      expect(warnings()).toContainEqual(expect.stringMatching(`serveHttps cannot answer: .*${why}`))
    },
  )

  it('shares the reads of concurrent probes', async () => {
    const { url, server, onCall } = await openWatchedServer()
    const emit = vi.spyOn(server, 'emit')
    const arrived = until(
      'all probes',
      () => (emit.mock.calls as unknown[][]).filter(([event]) => event === 'request').length === 20,
    )
    onCall.mockReset().mockReturnValue(arrived)
    const responses = await Promise.all(Array.from({ length: 20 }, async () => await probe(url)))
    expect(new Set(responses)).toEqual(new Set(['200 {}']))
    expect(onCall.mock.calls.length).toBeLessThan(20)
  })
})
