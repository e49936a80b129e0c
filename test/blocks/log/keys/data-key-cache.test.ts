import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { inspect } from 'node:util'
import { clearWrapper, type KeyWrapper } from 'leastwise/raftlog'
import { describe, expect, it, onTestFinished } from 'vitest'
import { dataKeyCache } from '../../../../blocks/log/src/keys/node/data-key-cache.ts'
import { manualClock } from '../../../support/manual-clock.ts'
import { crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn, readAll, utf8 } from '../support/log-support.ts'

describe('dataKeyCache', () => {
  const key = (fill: number): Uint8Array => new Uint8Array(32).fill(fill)
  const zeros = new Uint8Array(32)

  it('removes and wipes a key that is older than maxAgeMs', async () => {
    const clock = manualClock()
    const cache = dataKeyCache({ maxKeys: 2, maxAgeMs: 1000, clock })
    const kept = key(1)
    cache.set('a', kept)
    await clock.advance(999)
    expect(cache.get('a')).toBe(kept)
    await clock.advance(2)
    expect(cache.get('a')).toBeUndefined()
    expect(kept).toEqual(zeros)
  })

  it('removes and wipes the least recently used key when it is full', () => {
    const cache = dataKeyCache({ maxKeys: 2, maxAgeMs: 1000, clock: manualClock() })
    const [a, b, c] = [key(1), key(2), key(3)]
    cache.set('a', a)
    cache.set('b', b)
    cache.get('a')
    cache.set('c', c)
    expect(cache.get('b')).toBeUndefined()
    expect(b).toEqual(zeros)
    cache.delete('a')
    expect(a).toEqual(zeros)
    cache.clear()
    expect(c).toEqual(zeros)
  })

  it('expires a key by a clock that is an instance of a class, and that begins at 0', () => {
    class Stopwatch {
      time = 0
      readonly sleep = manualClock().sleep
      now(): number {
        return this.time
      }
    }
    const clock = new Stopwatch()
    const cache = dataKeyCache({ maxKeys: 2, maxAgeMs: 1000, clock })
    cache.set('a', key(1))
    clock.time = 1001
    expect(cache.get('a')).toBeUndefined()
  })

  it('keeps an array that is cached twice, and wipes it when another one replaces it', () => {
    const cache = dataKeyCache({ maxKeys: 2, maxAgeMs: 1000, clock: manualClock() })
    const kept = key(1)
    cache.set('a', kept)
    cache.set('a', kept)
    expect(cache.get('a')).toEqual(key(1))
    cache.set('a', key(2))
    expect(kept).toEqual(zeros)
  })

  it('shows no key to a host that logs the diagnostics channel of lru-cache', () => {
    const lines: string[] = []
    const log = (message: unknown): void => void lines.push(inspect(message, { depth: null, showHidden: true }))
    subscribe('lru-cache:metrics', log)
    onTestFinished(() => void unsubscribe('lru-cache:metrics', log))
    const cache = dataKeyCache({ maxKeys: 2, maxAgeMs: 1000, clock: manualClock() })
    cache.set('the-id', key(171))
    cache.get('the-id')
    expect(lines.join()).toContain('the-id')
    expect(lines.join()).not.toMatch(/171,\s+171/)
  })

  it.each([0, -1, 1.5, Number.NaN, Number.POSITIVE_INFINITY])('refuses %s as a limit', (bound) => {
    const clock = manualClock()
    expect(() => dataKeyCache({ maxKeys: bound, maxAgeMs: 1000, clock })).toThrow(RangeError)
    expect(() => dataKeyCache({ maxKeys: 2, maxAgeMs: bound, clock })).toThrow(RangeError)
  })
})

describe('a log that is closed', () => {
  it('unwraps no key for readers that were started before close', async () => {
    const disk = crashDisk()
    const cache = dataKeyCache({ maxKeys: 2, maxAgeMs: 1000, clock: manualClock() })
    const kept: string[] = []
    const set = (id: string, key: Uint8Array): void => {
      kept.push(id)
      cache.set(id, key)
    }
    const watched = { ...cache, set }
    const log = await createOn(disk, { segmentBytes: 200, cache: watched })
    for (const entry of ['a', 'b', 'c', 'd']) await log.append([utf8(entry)])
    const [unstarted, reading] = [log.batches(), log.batches()[Symbol.asyncIterator]()]
    await reading.next()
    await log.close()
    kept.length = 0
    const finish = async (): Promise<void> => {
      for (let step = await reading.next(); step.done !== true;) step = await reading.next()
    }
    await expect(finish()).rejects.toThrowCode('LOG_CLOSED')
    await expect(unstarted[Symbol.asyncIterator]().next()).rejects.toThrowCode('LOG_CLOSED')
    expect(kept).toEqual([])
  })
})

describe('a log whose cached data key has expired', () => {
  it('unwraps the key again only when it needs the key', async () => {
    const clock = manualClock()
    let unwrapped = 0
    const wrapper: KeyWrapper = {
      id: 'counting',
      wrap: clearWrapper.wrap,
      unwrap: (wrapped) => {
        unwrapped += 1
        return new Uint8Array(wrapped)
      },
    }
    const disk = crashDisk()
    await (await createOn(disk, { wrapper })).close()
    unwrapped = 0
    const log = await openOn(disk, { wrapper, cache: dataKeyCache({ maxKeys: 2, maxAgeMs: 1000, clock }) })
    await log.append([utf8('a')])
    expect(unwrapped).toBe(1)
    await clock.advance(5000)
    await log.append([utf8('b')])
    expect(unwrapped).toBe(1)
    expect(await readAll(log)).toEqual(['1:1:a', '2:1:b'])
    expect(unwrapped).toBe(2)
  })
})
