import type { LeasingSource } from 'leastwise/sources'
import { describe, expect, it } from 'vitest'
import { ROUND_MS, sourceBench } from '../../cluster/support/source-bench.ts'
import { leasingSource } from '../../support/leasing-source.ts'

const { signal } = new AbortController()

/** One manager with so many secrets, each with a lease. `change` replaces functions of the source. */
async function leased(count: number, lifetimeMs: number) {
  const bench = await sourceBench()
  const source = Object.assign(leasingSource(bench.clock.now), { lifetimeMs })
  source.values.set('app', 'app-%')
  const manager = bench.start({ db: source })
  for (let at = 1; at <= count; at += 1) await bench.create(manager, `s${at}`, 'db:app')
  const alive = () => [...source.leases].flatMap(([id, end]) => (end > bench.clock.now() ? id : []))
  const change = (functions: Partial<LeasingSource>): void => {
    Object.assign(source, functions)
  }
  return { ...bench, source, manager, alive, change }
}

describe('leases of dynamic secrets', () => {
  it.each([500, 2000, 20_000])(
    'a lease of %i ms is renewed before it expires, and its value stays the same',
    async (lifetimeMs) => {
      const { clock, alive, steps, manager } = await leased(1, lifetimeMs)
      await clock.advance(10 * lifetimeMs)
      expect([alive(), steps, manager.stale()]).toEqual([['lease-1'], [], []])
    },
  )

  it('many leases are renewed in time even if renewals are slow and one renewal hangs', async () => {
    const { clock, source, alive, change } = await leased(30, 4000)
    const { renew } = source
    change({
      renew: async (id, options) => {
        await clock.sleep(id === 'lease-1' ? 60_000 : 1200, options)
        return await renew(id, options)
      },
    })
    await clock.advance(9000)
    expect([alive().length, source.leases.size]).toEqual([29, 30])
  })

  it('a lease stays valid if its source recovers shortly before the lease expires', async () => {
    const { clock, source, alive, manager } = await leased(1, 60_000)
    source.isDown = true
    await clock.advance(57_000)
    expect(manager.stale()).toMatchObject([{ code: 'SOURCE_FAILED', since: clock.now() - 27_000 }])
    source.isDown = false
    await clock.advance(10_000)
    expect([alive(), manager.stale()]).toEqual([['lease-1'], []])
  })

  it('a lease that expires during an outage of its source is reported as expired, and then replaced', async () => {
    const { clock, source, has, manager } = await leased(1, 10_000)
    source.isDown = true
    await clock.advance(11_000)
    expect(manager.stale()[0]?.cause).toBe('its lease has expired: nothing answers')
    source.isDown = false
    await clock.advance(2000)
    expect([has('s1', 'app-2'), manager.stale()]).toEqual([true, []])
  })

  it('a lease is renewed even while the state log cannot be written', async () => {
    const { clock, faults, alive } = await leased(1, 4000)
    faults.commit = async () => await new Promise<never>(() => undefined)
    await clock.advance(20_000)
    expect(alive()).toEqual(['lease-1'])
  })

  it('only one of several managers replaces a lease that is near its maximum lifetime', async () => {
    const { clock, source, start, alive, steps, change, inspect } = await leased(1, 10_000)
    start({ db: source })
    change({ renew: async (id) => await Promise.resolve((source.leases.get(id) ?? 0) - clock.now()) })
    await clock.advance(6000)
    const label = JSON.parse(inspect('s1')?.labels['leastwise.lease'] ?? '') as { readonly id: string }
    expect([steps, alive()]).toEqual([[['s1']], ['lease-1', label.id]])
  })

  it('a lease is revoked when its secret is removed, and the revocation is retried if the source is down', async () => {
    const { clock, store, source, alive } = await leased(2, 3_600_000)
    const remove = async (id: string): Promise<void> => {
      await store.commit(() => [{ part: 'secrets', command: { type: 'remove', id } }])
      await clock.advance(0)
    }
    await clock.advance(0)
    await remove('s1')
    expect(alive()).toEqual(['lease-2'])
    source.isDown = true
    await remove('s2')
    source.isDown = false
    await clock.advance(ROUND_MS)
    expect(alive()).toEqual([])
  })

  it('a lease that the source returns after the request has timed out is revoked', async () => {
    const { clock, source, manager, create, change } = await leased(0, 3_600_000)
    const { lease } = source
    change({
      lease: async (path) => await clock.sleep(11_000, { signal }).then(async () => await lease(path, { signal })),
    })
    const refused = expect(create(manager, 'late', 'db:app')).rejects.toThrow(/no answer within 10 seconds/)
    await clock.advance(12_000)
    await refused
    expect(source.leases.size).toBe(0)
  })

  it.each([0, -1, Number.NaN])('a lease with a lifetime of %d is refused and revoked', async (lifetimeMs) => {
    const { clock, source, manager, create } = await leased(0, lifetimeMs)
    await expect(create(manager, 'odd', 'db:app')).rejects.toThrow(/without a lifetime/)
    await clock.advance(0)
    expect(source.leases.size).toBe(0)
  })
})

describe('the credential with which the manager authenticates to a secret source', () => {
  it('the credential is renewed at the time that the source requests, and a failed renewal is retried', async () => {
    const { clock, start } = await sourceBench()
    const began = clock.now()
    const calls: number[] = []
    const answers = [5000, new Error('down'), Object.assign(new Error('busy'), { retryAfterMs: 7000 }), 60_000]
    const renewAccess = async (): Promise<number> => {
      calls.push(clock.now() - began)
      const answer = (await Promise.resolve(answers.shift())) ?? Infinity
      if (answer instanceof Error) throw answer
      return answer
    }
    start({ db: { ...leasingSource(clock.now), renewAccess } })
    await clock.advance(70_000)
    expect(calls).toEqual([0, 5000, 5250, 12_250])
  })
})
