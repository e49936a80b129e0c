import { createHash } from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { systemDigest, systemRandom } from '@leastwise/base/node/crypto.ts'
import { describe, expect, it, vi } from 'vitest'

const toHex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

describe('systemClock', () => {
  it('clears its real timer if fake timers have begun during the sleep', async () => {
    const ending = new AbortController()
    const sleeping = systemClock.sleep(1000, ending)
    const before = process.getActiveResourcesInfo().length
    const fake = vi.spyOn(timers, 'clearTimeout').mockReturnValue()
    syncBuiltinESMExports()
    ending.abort(new Error('enough'))
    fake.mockRestore()
    syncBuiltinESMExports()
    expect(process.getActiveResourcesInfo()).toHaveLength(before - 1)
    await expect(sleeping).rejects.toThrow('enough')
  })

  it('does not wake early from a sleep of thirty days', async () => {
    const ending = new AbortController()
    let awake = false
    const sleeping = systemClock.sleep(30 * 86_400_000, { signal: ending.signal }).finally(() => {
      awake = true
    })
    await systemClock.sleep(20, { signal: ending.signal })
    expect(awake).toBe(false)
    const reason = new Error('enough')
    ending.abort(reason)
    await expect(sleeping).rejects.toBe(reason)
  })

  it('tells the time and sleeps', async () => {
    const before = Date.now()
    await systemClock.sleep(5, { signal: new AbortController().signal })
    expect(systemClock.now()).toBeGreaterThanOrEqual(before)
  })

  it('rejects with the reason of the signal, before and while it sleeps', async () => {
    const reason = new Error('enough')
    await expect(systemClock.sleep(1, { signal: AbortSignal.abort(reason) })).rejects.toBe(reason)
    const controller = new AbortController()
    // Longer than the longest timer of the platform, which would fire at once.
    const sleeping = systemClock.sleep(2 ** 40, { signal: controller.signal })
    setImmediate(() => {
      controller.abort(reason)
    })
    await expect(sleeping).rejects.toBe(reason)
  })
})

describe('systemRandom', () => {
  it('never gives the same bytes twice', () => {
    const seen = new Set(Array.from({ length: 2000 }, () => Buffer.from(systemRandom.bytes(17)).toString('hex')))
    expect(seen.size).toBe(2000)
  })

  it('gives as many as asked, in an array of its own', () => {
    for (const length of [0, 1, 16, 20, 32, 1024, 1025, 70_000, 100_000]) {
      const bytes = systemRandom.bytes(length)
      expect(bytes).toHaveLength(length)
      expect(bytes.buffer.byteLength).toBe(length)
      expect(Buffer.isBuffer(bytes)).toBe(false)
    }
    for (const length of [-1, 1.5, Number.NaN]) expect(() => systemRandom.bytes(length)).toThrow(RangeError)
  })
})

describe('systemDigest', () => {
  it('is SHA-256', () => {
    const data = new TextEncoder().encode('abc')
    expect(Buffer.from(systemDigest.sha256(data)).toString('hex')).toBe(
      'ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad',
    )
    expect(systemDigest.sha256(data)).toEqual(new Uint8Array(createHash('sha256').update(data).digest()))
  })

  it('is SHA-256 (FIPS 180-4), with a result of its own', () => {
    const empty = systemDigest.sha256(new Uint8Array(0))
    expect(toHex(empty)).toBe('e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855')
    expect(empty.buffer.byteLength).toBe(32)
    expect(Buffer.isBuffer(empty)).toBe(false)
  })

  it('hashes a view and not what lies around it', () => {
    const whole = new TextEncoder().encode('xabcx')
    expect(toHex(systemDigest.sha256(whole.subarray(1, 4)))).toBe(
      'ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad',
    )
  })
})
