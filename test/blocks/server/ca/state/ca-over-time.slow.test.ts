import { readFileSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import timers from 'node:timers/promises'
import { memoryStore, openCa } from 'leastwise/identity/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { parseCertificate } from '../../../../../packages/identity/src/certificate/certificate.ts'
import { readEntries, readSignedList } from '../../../../../packages/identity/src/eviction/lists/list-codec.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { DAY, HOUR, MINUTE, runningClock } from '../../../machine/running-clock.ts'
import { closedAtEnd, newCsr, newGrant } from '../../../machine/support.ts'

/** A CA with one manager. `listed` returns the ids and serial numbers in its list. */
async function start(lifetimeMs: number) {
  const { clock, pass, step } = runningClock()
  const options = { store: memoryStore(), unlockKey: generateUnlockKey(), clock, lifetimeMs }
  const [grant, now] = [newGrant('manager'), { ca: closedAtEnd(await openCa(options)) }]
  const renew = async (): Promise<string> => parseCertificate(await now.ca.sign(await newCsr(), grant)).serial
  const listed = async (): Promise<readonly string[]> =>
    readEntries(readSignedList(Buffer.from(await now.ca.evictions(), 'base64')).content as Uint8Array).map((entry) =>
      entry.kind === 'node' ? entry.nodeId : entry.serial,
    )
  /** Writes a snapshot, and opens the CA again after a pause. */
  const restart = async (offMs = 0): Promise<void> => {
    await now.ca.lock({ unlockKey: options.unlockKey })
    await now.ca.close()
    await pass(offMs)
    now.ca = closedAtEnd(await openCa(options))
  }
  const run = async (days: number): Promise<void> => {
    for (let day = 0; day < days; day += 1) await pass(DAY).then(listed)
  }
  return { now, grant, pass, step, renew, listed, restart, run }
}

describe('a CA that was off for a night', () => {
  it.each([40, 10])(
    'adds no eviction for a node that renews a one-hour certificate every %i minutes',
    async (pause) => {
      const { now, grant, pass, renew, listed, restart } = await start(HOUR)
      await renew()
      await restart(14 * HOUR)
      let last = ''
      for (let round = 0; round < 40; round += 1) last = await pass(pause * MINUTE).then(renew)
      expect(await listed()).toEqual([])
      await restart()
      await now.ca.setRole(grant.nodeId, 'worker')
      expect(await listed()).toContain(last)
    },
  )

  it('believes its clock again after a week of work, also across restarts, and then forgets on time', async () => {
    const { now, grant, renew, listed, restart, run } = await start(HOUR)
    await restart(100 * DAY)
    await renew()
    await now.ca.evict(grant.nodeId)
    await run(5)
    await restart()
    await run(2)
    expect(await listed()).toEqual([grant.nodeId])
    await run(3)
    expect(await listed()).toEqual([])
  })
})

describe('a CA with one join a day and no other call', () => {
  it.each([
    [24, 8],
    [16, 8],
    [10, 33],
  ])('that runs for %i hours a day keeps %i nodes at most', async (hours, most) => {
    const waiting = new Set<() => void>()
    const pause = vi.spyOn(timers, 'setTimeout').mockImplementation(
      async (_ms, _value, options) =>
        await new Promise<never>((resolve, reject) => {
          const end = (): void => resolve(undefined as never)
          waiting.add(end)
          options?.signal?.addEventListener('abort', () => {
            waiting.delete(end)
            reject(new Error('aborted'))
          })
        }),
    )
    syncBuiltinESMExports()
    onTestFinished(() => {
      pause.mockRestore()
      syncBuiltinESMExports()
    })
    const fireTimers = async (): Promise<void> => {
      const due = [...waiting]
      waiting.clear()
      for (const end of due) end()
      // The CA has stored its time when it waits again.
      while (waiting.size < due.length) await timers.setImmediate()
    }
    const { clock, pass } = runningClock()
    const [options, csr] = [{ directory: tempDir(), clock, lifetimeMs: HOUR }, await newCsr()]
    for (let day = 0; day < most + 20; day += 1) {
      const ca = await openCa(options)
      await ca.sign(csr, newGrant())
      expect((await ca.nodes()).length).toBeLessThanOrEqual(most)
      await fireTimers()
      await pass(hours * HOUR)
      await fireTimers()
      await ca.close()
      await pass(DAY - hours * HOUR)
    }
    expect(waiting.size).toBe(0)
  })
})

describe('a step of the clock of a CA', () => {
  it('by a year, for a month, undoes no eviction and no demotion of a certificate for 90 days', async () => {
    const { now, grant, step, renew, listed, restart, run } = await start(90 * DAY)
    const [serial, { nodeId }] = [await renew(), newGrant()]
    await now.ca.evict(nodeId)
    step(365 * DAY)
    await now.ca.setRole(grant.nodeId, 'worker')
    await run(30)
    await restart()
    step(-365 * DAY)
    expect(await listed()).toEqual([nodeId, serial])
    expect(await now.ca.node(grant.nodeId)).toMatchObject({ role: 'worker' })
  })

  it('that is corrected and repeated counts from its repetition', async () => {
    const { now, grant, step, listed, run } = await start(HOUR)
    step(365 * DAY)
    await run(7)
    step(-365 * DAY)
    await now.ca.evict(grant.nodeId)
    step(365 * DAY)
    await run(3)
    step(-365 * DAY)
    expect(await listed()).toEqual([grant.nodeId])
  })

  it.each(['before', 'during'])(
    'by eleven hours %s a demotion leaves no valid certificate of a manager',
    async (when) => {
      const { now, grant, step, renew, listed } = await start(HOUR)
      const serial = await renew()
      step(11 * HOUR)
      await listed()
      if (when === 'before') step(-11 * HOUR)
      await now.ca.setRole(grant.nodeId, 'worker')
      expect(await listed()).toEqual([serial])
    },
  )

  it.each([11 * HOUR, 365 * DAY])('by %i ms lets no valid certificate leave the record unrevoked', async (leadMs) => {
    const { step, renew, listed } = await start(HOUR)
    const first = await renew()
    for (let count = 1; count < 16; count += 1) await renew()
    step(leadMs)
    await renew()
    step(-leadMs)
    expect(await listed()).toEqual([first])
  })

  it('that the CA has come to believe loses no node that joins after its correction', async () => {
    const { now, grant, step, renew, restart, run } = await start(HOUR)
    step(365 * DAY)
    await run(10)
    step(-365 * DAY)
    await renew()
    await now.ca.setRole(grant.nodeId, 'worker')
    await restart()
    expect(await now.ca.node(grant.nodeId)).toMatchObject({ role: 'worker' })
  })
})

describe('a CA whose last call in release 0.7 was setRole for an expired node', () => {
  it('opens, keeps its evictions, and signs', async () => {
    const sample = JSON.parse(
      readFileSync(join(import.meta.dirname, '../../../../vectors/identity/ca-that-0.7-cannot-open.json'), 'utf8'),
    ) as { now: number; evicted: string; files: Record<string, string> }
    const directory = tempDir()
    for (const [name, text] of Object.entries(sample.files)) writeFileSync(join(directory, name), text, { mode: 0o600 })
    const ca = closedAtEnd(await openCa({ directory, clock: { ...runningClock().clock, now: () => sample.now } }))
    const csr = await newCsr()
    await expect(ca.sign(csr, { nodeId: sample.evicted, role: 'worker' })).rejects.toThrowCode('NODE_EVICTED')
    expect(await ca.sign(csr, newGrant())).toMatch(/^-----BEGIN CERTIFICATE-----/)
  })
})
