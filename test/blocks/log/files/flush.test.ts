import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { flusher } from '../../../../blocks/log/src/disk/flush.ts'
import { tempDir } from '../../../support/temp-dir.ts'

interface Rig {
  /** Runs one flush that takes `tookMs`. Resolves with true if the flush blocked the event loop. */
  readonly flush: (tookMs: number) => Promise<boolean>
  /** The fraction of each asynchronous flush during which the event loop is busy. */
  busyShare: number
}

function rig(): Rig {
  const fd = openSync(join(tempDir(), 'file'), 'w')
  let now = 0
  let idle = 0
  let tookMs = 0
  let asked = { now: 0, idle: 0 }
  // In each flush, time advances once: between the first and the second reading of the clock.
  const run = flusher({
    now: () => {
      asked.now += 1
      return asked.now === 1 ? now : now + tookMs
    },
    idleMs: () => {
      asked.idle += 1
      return asked.idle === 1 ? idle : idle + tookMs * (1 - made.busyShare)
    },
  })
  const made: Rig = {
    busyShare: 0,
    flush: async (ms) => {
      tookMs = ms
      asked = { now: 0, idle: 0 }
      const done = run(fd)
      // Only an asynchronous flush reads the idle time. A synchronous flush has already finished here.
      const blocked = asked.idle === 0
      await done
      now += ms
      idle += ms * (1 - made.busyShare)
      return blocked
    },
  }
  return made
}

const times = async (count: number, flush: () => Promise<boolean>): Promise<number> => {
  let blocked = 0
  for (let nth = 0; nth < count; nth += 1) if (await flush()) blocked += 1
  return blocked
}

describe('a flush', () => {
  it('is synchronous after eight fast flushes with an idle event loop, except for every sixteenth flush', async () => {
    const on = rig()
    expect(await times(8, async () => await on.flush(0.1))).toBe(0)
    expect(await times(15, async () => await on.flush(0.1))).toBe(15)
    expect(await on.flush(0.1)).toBe(false)
    expect(await times(160, async () => await on.flush(0.1))).toBe(150)
  })

  it('is asynchronous while the event loop is busy, and detects that within sixteen flushes', async () => {
    const on = rig()
    await times(20, async () => await on.flush(0.1))
    on.busyShare = 0.3
    expect(await times(16, async () => await on.flush(0.1))).toBeLessThan(16)
    expect(await times(50, async () => await on.flush(0.1))).toBe(0)
    on.busyShare = 0.1
    expect(await on.flush(0.1)).toBe(false)
    expect(await on.flush(0.1)).toBe(true)
  })

  it('is asynchronous again after a slow flush, until eight flushes were fast', async () => {
    const on = rig()
    await times(8, async () => await on.flush(0.1))
    expect(await on.flush(5)).toBe(true)
    expect(await times(8, async () => await on.flush(0.1))).toBe(0)
    expect(await on.flush(0.1)).toBe(true)
  })

  it('on a slow disk never blocks', async () => {
    const on = rig()
    expect(await times(50, async () => await on.flush(1.5))).toBe(0)
  })

  it('rejects when it fails, whether it is synchronous or asynchronous', async () => {
    const fd = openSync(join(tempDir(), 'file'), 'w')
    const run = flusher({ now: () => 0, idleMs: () => 0 })
    for (let nth = 0; nth < 9; nth += 1) await run(fd)
    closeSync(fd)
    for (let nth = 0; nth < 20; nth += 1) await expect(run(fd)).rejects.toThrowCode('EBADF')
  })
})
