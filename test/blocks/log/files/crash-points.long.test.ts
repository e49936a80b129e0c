import { clearWrapper, type KeyWrapper, type SealedLog, type Snapshot, unlockKeyWrapper } from 'leastwise/raftlog'
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../support/seeded-random.ts'
import { type CrashDisk, crashDisk, LOSSES, type Loss, type Stop, stopsIn } from '../support/crash-disk.ts'
import { text, utf8 } from '../support/log-support.ts'
import { createOn, openOn } from '../support/quick-log.ts'

const locked = unlockKeyWrapper(new Uint8Array(32).fill(7), seededRandom(7))

/** The content of the entry at an index. It is long enough that a write can be torn. */
const said = (index: bigint): string => `entry ${index} ${'x'.repeat(Number(index % 5n) * 40)}`

/** The number of entries in each append of `live`. Each append must be atomic. */
const GROUPS = [1, 2, 1, 3, 1, 1, 2, 1] as const

interface Life {
  /** Last index that was acknowledged. */
  acknowledged: bigint
  /** Last index of a snapshot that was acknowledged. */
  snapshot: bigint
  /** Whether the call that locks the log was acknowledged. */
  lockOn: boolean
  finished: boolean
}

const unborn = (): Life => ({ acknowledged: 0n, snapshot: 0n, lockOn: false, finished: false })

const stateAt = (index: bigint): Snapshot => ({ index, term: 1n, data: utf8(`state ${index}`) })

/** Runs every operation of a log that writes to disk. It stops at the first failure of the disk. */
async function live(disk: CrashDisk, life: Life = unborn()): Promise<Life> {
  let log: SealedLog | undefined
  const add = async (size: number): Promise<void> => {
    const from = life.acknowledged + 1n
    const { last } = await log!.append(Array.from({ length: size }, (_, nth) => utf8(said(from + BigInt(nth)))))
    life.acknowledged = last
  }
  const rotation = { snapshot: (atLeast: bigint) => stateAt(atLeast) }
  try {
    log = await createOn(disk, { segmentBytes: 500 })
    await add(GROUPS[0])
    await add(GROUPS[1])
    await log.saveSnapshot(stateAt(2n))
    life.snapshot = 2n
    await add(GROUPS[2])
    await add(GROUPS[3])
    await log.compact(2n)
    await log.rotateDek(rotation)
    life.snapshot = life.acknowledged
    await add(GROUPS[4])
    await log.lock(locked, rotation)
    life.lockOn = true
    life.snapshot = life.acknowledged
    await add(GROUPS[5])
    await log.saveSnapshot(stateAt(life.acknowledged))
    life.snapshot = life.acknowledged
    await log.compact(life.acknowledged)
    await add(GROUPS[6])
    await log.close()
    log = await openOn(disk, { wrapper: locked })
    await add(GROUPS[7])
    await log.close()
    life.finished = true
  } catch (error) {
    if (!(error instanceof Error && 'code' in error)) throw error
    await log?.close().catch(() => undefined)
  }
  return life
}

const groupEnds = GROUPS.reduce<bigint[]>((ends, size) => [...ends, (ends.at(-1) ?? 0n) + BigInt(size)], [0n])

/** Opens the log without a lock, or else with the unlock key. Only one of the two can work. */
async function openWithEither(disk: CrashDisk): Promise<{ log: SealedLog; wrapper: KeyWrapper } | string> {
  try {
    return { log: await openOn(disk, { wrapper: clearWrapper }), wrapper: clearWrapper }
  } catch (error) {
    const { code } = error as { code: string }
    if (code !== 'KEYS_LOCKED') return code
  }
  return { log: await openOn(disk, { wrapper: locked }), wrapper: locked }
}

/** Checks that all acknowledged data is there, that no append is partial, and that the log still works. */
async function checkSurvivor(disk: CrashDisk, life: Life, moreEnds: readonly bigint[] = []): Promise<void> {
  const opened = await openWithEither(disk)
  if (typeof opened === 'string') {
    // If the creation was not acknowledged, the log may be missing. Creating it again must then work.
    expect(opened).toBe('LOG_MISSING')
    expect(life.acknowledged).toBe(0n)
    await (await createOn(disk)).close()
    return
  }
  const { log, wrapper } = opened
  if (life.lockOn) expect(wrapper).toBe(locked)
  expect(log.lastIndex).toBeGreaterThanOrEqual(life.acknowledged)
  expect([...groupEnds, ...moreEnds]).toContain(log.lastIndex)
  const kept = await log.loadSnapshot()
  expect(kept?.index ?? 0n).toBeGreaterThanOrEqual(life.snapshot)
  if (kept !== null) expect(text(kept.data)).toBe(`state ${kept.index}`)
  let next = (kept?.index ?? 0n) + 1n
  for await (const entry of log.entries({ from: next })) {
    expect(entry.index).toBe(next)
    expect(text(entry.data)).toBe(said(next))
    next += 1n
  }
  expect(next).toBe(log.lastIndex + 1n)

  const { last } = await log.append([utf8(said(next))])
  await log.rotateDek({ snapshot: (atLeast) => stateAt(atLeast) })
  expect(log.rotating).toBe(false)
  await log.close()
  const again = await openOn(disk, { wrapper })
  expect(again.lastIndex).toBe(last)
  expect(again.repair).toBeNull()
  await again.close()
}

async function callsOfAWholeLife(): Promise<number> {
  const disk = crashDisk()
  expect((await live(disk)).finished).toBe(true)
  return disk.calls()
}

/** Returns the simulated crashes of one run of `live`, each with the state that was acknowledged before it. */
async function stopsInLife(
  stepBytes: number | undefined,
  lossesAt: (at: number) => readonly (readonly [Loss, number])[],
): Promise<readonly Stop<Life>[]> {
  const life = unborn()
  const stops = await stopsIn(
    stepBytes,
    async (disk) => await live(disk, life),
    () => ({ ...life }),
    lossesAt,
  )
  expect(life.finished).toBe(true)
  expect(new Set(stops.map(({ at }) => at)).size).toBeGreaterThan(10)
  return stops
}

describe.each([undefined, 2048])('a crash of the machine, with %s bytes of preallocation', (stepBytes) => {
  it('at any write, sync, rename or removal loses nothing that was acknowledged', async () => {
    // At every call, test that all unsynced data is dropped or kept. Test the three kinds of tearing in turn.
    const stops = await stopsInLife(stepBytes, (at) =>
      [...LOSSES.entries()].flatMap(([nth, loss]) =>
        nth >= 2 && nth !== 2 + (at % 3) ? [] : [[loss, at * 16 + nth] as const],
      ),
    )
    expect(stops.length).toBeGreaterThan(3 * 80)
    for (const { at, loss, disk, heard } of stops) {
      try {
        await checkSurvivor(disk, heard)
      } catch (error) {
        throw new Error(`stopped at call ${at}, unsynced data ${loss}`, { cause: error })
      }
    }
  })

  it('during the recovery from an earlier crash loses nothing that was acknowledged', async () => {
    const seconds = [1, 2, 3, 4, 5, 6]
    const stops = await stopsInLife(stepBytes, (at) => (at % 7 === 5 ? seconds.map(() => ['cut', at] as const) : []))
    for (const [nth, { disk: found, heard }] of stops.entries()) {
      const second = seconds[nth % seconds.length]!
      const again = crashDisk({ names: found.contents, ring: found.ring(), stepBytes }, { at: second, kind: 'crash' })
      const moreEnds: bigint[] = []
      const opened = await openWithEither(again).catch((error: unknown) => (error as { code: string }).code)
      if (typeof opened !== 'string') {
        const next = opened.log.lastIndex + 1n
        moreEnds.push(next)
        const appended = await opened.log.append([utf8(said(next))]).catch(() => null)
        if (appended !== null) heard.acknowledged = appended.last
      }
      const same = crashDisk({ names: again.contents, ring: again.ring() })
      const after = again.died() ? again.afterCrash('patches', second) : same
      await checkSurvivor(after, heard, moreEnds)
    }
  })
})

describe.each([
  ['full', 'DISK_FULL'],
  ['error', 'LOG_FAILED'],
] as const)('a disk fault of the kind "%s"', (kind, code) => {
  it('at any call stops the log with a clear code, and the log works after reopening', async () => {
    const calls = await callsOfAWholeLife()
    for (let at = 1; at <= calls; at += 1) {
      const disk = crashDisk({}, { at, kind })
      const life = await live(disk)
      try {
        // The machine has not crashed, so all written data is still there.
        await checkSurvivor(crashDisk({ names: disk.contents, ring: disk.ring() }), life)
      } catch (error) {
        throw new Error(`failed at call ${at}`, { cause: error })
      }
    }
  })

  it('rejects waiting writes, refuses later writes, and keeps the earlier entries', async () => {
    const probe = crashDisk()
    const sized = await createOn(probe)
    const before = probe.calls()
    await sized.append([utf8('a')])
    const disk = crashDisk({}, { at: before + 3, kind })
    const log = await createOn(disk)
    await log.append([utf8('a')])
    const waiting = [log.append([utf8('b')]), log.append([utf8('c')], { term: 2n }), log.saveSnapshot(stateAt(1n))]
    for (const result of await Promise.allSettled(waiting)) {
      expect(result.status === 'rejected' && (result.reason as { code: string }).code).toBe(code)
    }
    await expect(log.append([utf8('d')])).rejects.toThrowCode('LOG_FAILED')
    await expect(log.rotateDek({ snapshot: stateAt })).rejects.toThrowCode('LOG_FAILED')
    expect(log.lastIndex).toBe(1n)
    await log.close()
  })
})
