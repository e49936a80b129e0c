import { clearWrapper, type DataKeyCache, type KeyWrapper } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { commitLoop } from '../../../../blocks/log/src/files/commit-loop.ts'
import { dataKeyCache } from '../../../../blocks/log/src/keys/node/data-key-cache.ts'
import { ownWrapper } from '../../../../packages/base/src/copies/unwrapped-keys.ts'
import { manualClock } from '../../../support/manual-clock.ts'
import { crashDisk } from '../support/crash-disk.ts'
import { createOn, openOn, utf8 } from '../support/log-support.ts'

const isWiped = (bytes: Uint8Array): boolean => bytes.every((byte) => byte === 0)

/** A cache that records every key that it is given. */
function watchedCache(maxKeys = 8): { readonly cache: DataKeyCache; readonly given: Uint8Array[] } {
  const cache = dataKeyCache({ maxKeys, maxAgeMs: 60_000, clock: manualClock() })
  const given: Uint8Array[] = []
  const set = (id: string, key: Uint8Array): void => {
    given.push(key)
    cache.set(id, key)
  }
  return { cache: { ...cache, set }, given }
}

const snapshot = async () => await Promise.resolve({ index: 1n, term: 1n, data: utf8('state') })

describe('data keys in memory', () => {
  it('are wiped by the rotation that replaces them, and by close', async () => {
    const { cache, given } = watchedCache()
    const log = await createOn(crashDisk(), { cache })
    await log.append([utf8('a')])
    const old = [...given]
    expect(old.some(isWiped)).toBe(false)
    await log.rotateDek({ snapshot })
    expect(old.every(isWiped)).toBe(true)
    expect(given.some((key) => !isWiped(key))).toBe(true)
    await log.close()
    expect(given.every(isWiped)).toBe(true)
  })

  it('are wiped if the log was closed while they were being unwrapped', async () => {
    const disk = crashDisk()
    const log = await createOn(disk)
    await log.append([utf8('a')])
    await log.close()

    const { cache, given } = watchedCache()
    const unwrapped: Uint8Array[] = []
    let hold: Promise<void> | null = null
    let release = (): void => undefined
    const slow: KeyWrapper = ownWrapper({
      ...clearWrapper,
      unwrap: async (wrapped) => {
        if (hold !== null) await hold
        const key = new Uint8Array(wrapped)
        unwrapped.push(key)
        return key
      },
    })
    const again = await openOn(disk, { cache, wrapper: slow })
    // Simulate that the cached keys have expired.
    cache.clear()
    hold = new Promise((resolve) => {
      release = resolve
    })
    const reading = again.batches()[Symbol.asyncIterator]().next()
    reading.catch(() => undefined)
    await new Promise<void>((resolve) => setImmediate(resolve))
    const closing = again.close()
    await new Promise<void>((resolve) => setImmediate(resolve))
    release()
    await Promise.allSettled([reading, closing])
    expect(unwrapped.length).toBeGreaterThan(1)
    expect([...given, ...unwrapped].every(isWiped)).toBe(true)
  })
})

it('entries are wiped once their frame is durable', async () => {
  const bodies: Uint8Array[] = []
  const seen: string[] = []
  const loop = commitLoop({
    nextIndex: 1n,
    turn: async () => {
      await Promise.resolve()
    },
    commit: async ({ body }) => {
      bodies.push(body)
      seen.push(Buffer.from(body).toString('latin1'))
      await Promise.resolve()
    },
  })
  await loop.append([utf8('marked entry')], 1n).durable
  // This append is larger than the initial buffer.
  await loop.append([utf8('x'.repeat(100_000)), utf8('marked entry')], 1n).durable
  expect(seen.map((body) => body.includes('marked entry'))).toEqual([true, true])
  expect(bodies.every(isWiped)).toBe(true)
})
