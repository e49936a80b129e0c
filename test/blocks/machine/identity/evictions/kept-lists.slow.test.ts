import { type Ca, createNodeKey } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { controlTime, openOutageBed, readList } from '../../../../support/outages.ts'
import { DAY, HOUR, MINUTE } from '../../running-clock.ts'
import { newCsr, newGrant } from '../../support.ts'

async function setUp(kind: 'external CA' | 'signer' = 'signer') {
  const time = controlTime()
  const bed = await openOutageBed(time, kind, { lifetimeMs: 4 * DAY })
  onTestFinished(bed[Symbol.asyncDispose])
  return { ...time, ...bed, ...bed.servers[0], other: bed.servers[1] }
}

describe('a server whose root key is in a KMS', () => {
  it('needs at most 150 signatures a day with a second idle server, and no list gets old', async () => {
    const { servers, worker, pass, clock, ca } = await setUp()
    const [held, peer] = [['', ''], { ...worker, clusterId: ca.clusterId }]
    for (const { issuer } of servers) issuer.calls = 0
    for (let minute = 0; minute < 24 * 60; minute += 1) {
      const polls = servers.map(async ({ secrets }, at) => await secrets.assignments(peer, held[at]))
      await pass(MINUTE)
      for (const [at, poll] of polls.entries()) {
        const answer = JSON.parse(await poll) as Record<'evictions' | 'held', string>
        held[at] = answer.held
        expect(clock.now() - readList(answer.evictions).issuedAt).toBeLessThan(HOUR + 2 * MINUTE)
      }
    }
    expect(servers[0].issuer.calls + servers[1].issuer.calls).toBeLessThanOrEqual(150)
  })

  it.each(['rejects', 'hangs'] as const)(
    'gives its last list for 23 hours while the KMS %s, and warns',
    async (state) => {
      const { ask, issuer, pass, warnings, clock } = await setUp()
      const [{ evictions, held }, signedAt] = [await ask(), clock.now()]
      issuer.state = state
      await pass(23 * HOUR - MINUTE)
      expect([(await ask(held)).evictions, (await ask()).evictions]).toEqual([evictions, evictions])
      expect(warnings()).toEqual([expect.stringContaining('gives its last list')])
      await pass(signedAt + 23 * HOUR - clock.now())
      await expect(ask()).rejects.toThrow(/is down|in 10 seconds/)
      issuer.state = 'works'
      await pass(MINUTE)
      expect((await ask()).issuedAt).toBeGreaterThan(signedAt + 23 * HOUR)
    },
  )

  it.each<[string, (ca: Ca, nodeId: string) => Promise<unknown>]>([
    ['an eviction', async (ca) => await ca.evict(newGrant().nodeId)],
    ['a change of role', async (ca, nodeId) => await ca.setRole(nodeId, 'manager')],
    ['a new root', async (ca) => await ca.rotateRoot({ key: createNodeKey() })],
  ])('gives no kept list after %s at another server', async (_, change) => {
    const { ask, issuer, other, worker } = await setUp()
    const { held } = await ask((await ask()).held)
    issuer.state = 'rejects'
    await change(other.ca, worker.nodeId)
    for (const after of [held, undefined]) await expect(ask(after)).rejects.toThrow('is down')
  })

  it('gives no kept list if a node is evicted while the request waits for the KMS', async () => {
    const { ask, issuer, pass, ca, secrets, worker, within } = await setUp()
    await ask()
    issuer.state = 'hangs'
    await pass(HOUR)
    const waiting = secrets.assignments({ ...worker, clusterId: ca.clusterId })
    await pass(5000)
    await ca.evict(worker.nodeId)
    await expect(within(MINUTE, waiting)).rejects.toThrow('in 10 seconds')
  })

  it('gives no list from the future after its clock was set back', async () => {
    const { ask, issuer, step } = await setUp()
    await ask()
    issuer.state = 'rejects'
    step(-10 * MINUTE)
    await expect(ask()).rejects.toThrow('is down')
  })

  it('keeps a late signature, unless it has a newer list', async () => {
    const { ask, issuer, pass, ca } = await setUp()
    for (const evicted of [0, 2]) {
      issuer.state = 'hangs'
      if (evicted > 0) await ca.evict(newGrant().nodeId)
      await pass(HOUR)
      await expect(ask()).rejects.toThrow('in 10 seconds')
      if (evicted > 0) {
        issuer.state = 'works'
        await ca.evict(newGrant().nodeId)
        await ca.evictions()
      }
      await issuer.answerLate()
      issuer.state = 'rejects'
      await pass(HOUR)
      expect((await ask()).entries).toHaveLength(evicted)
    }
  })

  it('has the whole list for a worker that restarts, after many continued ones', async () => {
    const { ask, issuer, pass, ca } = await setUp()
    let { held } = await ask()
    for (let count = 0; count < 70; count += 1) {
      await ca.evict(newGrant().nodeId)
      held = (await ask(held)).held
    }
    await pass(HOUR)
    issuer.state = 'rejects'
    expect(await ask()).toMatchObject({ base: 0, entries: { length: 70 } })
  })

  it('lets a throttled KMS rest for a minute, or for a second if it has no list', async () => {
    const { ask, issuer, pass, ca } = await setUp()
    await ask()
    issuer.state = 'rejects'
    const callsAfter = async (ms: number): Promise<number> => {
      await pass(ms)
      issuer.calls = 0
      for (let count = 0; count < 5; count += 1) await ask().catch(() => null)
      return issuer.calls
    }
    expect([await callsAfter(HOUR), await callsAfter(MINUTE - 1), await callsAfter(2)]).toEqual([1, 0, 1])
    await ca.evict(newGrant().nodeId)
    expect([await callsAfter(999), await callsAfter(2)]).toEqual([0, 1])
  })

  it("gives the host's own calls no kept list and no time limit", async () => {
    const { ask, issuer, pass, ca, within } = await setUp()
    const { issuedAt } = await ask()
    issuer.state = 'hangs'
    await pass(2 * MINUTE)
    const calls = Promise.all([ca.evictions(), ca.sign(await newCsr(), newGrant())])
    await expect(within(3 * MINUTE, calls)).rejects.toThrow(/^no result$/)
    await issuer.answerLate()
    expect(readList((await calls)[0]).issuedAt).toBe(issuedAt + 2 * MINUTE)
  })
})

describe('a server whose external CA hangs', () => {
  it('publishes an eviction after two seconds if its list key is due, and stores the late key', async () => {
    const { ca, issuer, pass, within } = await setUp('external CA')
    await ca.evictions()
    issuer.state = 'hangs'
    await pass(3 * DAY)
    await ca.evict(newGrant().nodeId)
    expect(readList(await within(2000, ca.evictions())).entries).toHaveLength(1)
    await issuer.answerLate()
    issuer.state = 'rejects'
    await pass(2 * DAY)
    expect(readList(await ca.evictions()).entries).toHaveLength(1)
  })

  it('waits longer if its list key is not valid yet', async () => {
    const { ca, issuer, step, within } = await setUp('external CA')
    step(DAY)
    await ca.evictions()
    step(-DAY)
    issuer.state = 'hangs'
    await expect(within(20_000, ca.evictions())).rejects.toThrow(/^no result$/)
  })
})
