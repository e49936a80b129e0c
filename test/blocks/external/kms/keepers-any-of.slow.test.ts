import * as fc from 'fast-check'
import { allowWeakScryptCost, kmsWrapper, passphraseWrapper } from 'leastwise/raftlog/node/parts'
import { anyOf, clearWrapper, type KeyWrapper, RaftLogError, unlockKeyWrapper } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { wrapperIdsOf } from '../../../packages/raftlog/support/stored-forms.ts'
import { requires } from '../../../support/probes.ts'
import { seededRandom } from '../../../support/seeded-random.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { crashDisk } from '../../log/support/crash-disk.ts'
import { createOn, openOn, readAll, utf8 } from '../../log/support/log-support.ts'
import { startPlugIn } from './keepers-plug-in.ts'

const KEY = new Uint8Array(32).fill(0x42)
const random = seededRandom(11)
const unlock = (fill: number): KeyWrapper => unlockKeyWrapper(new Uint8Array(32).fill(fill), random)
const passphrase = (text: string): KeyWrapper =>
  passphraseWrapper(text, { cost: { logN: 1, r: 8, p: 1 }, [allowWeakScryptCost]: true, random })
const broken = (id: string, error = new RaftLogError('KEEPER_UNREACHABLE', 'gone; wait')): KeyWrapper => ({
  id,
  wrap: async () => await Promise.reject(error),
  unwrap: async () => await Promise.reject(error),
})
/**
 * A key wrapper that does not encrypt, and pads the key to `bytes`. It records the length of each input of `unwrap`.
 */
const padded = (id: string, bytes: number): KeyWrapper & { readonly asked: number[] } => {
  const asked: number[] = []
  return {
    id,
    asked,
    wrap: (key) => new Uint8Array([...key, ...new Uint8Array(bytes - key.length)]),
    unwrap: (wrapped) => {
      asked.push(wrapped.length)
      return wrapped.slice(0, 32)
    },
  }
}

describe('anyOf', () => {
  it('lets each single wrapper unwrap the key', async () => {
    const keepers = [unlock(1), passphrase('one'), unlock(2)]
    const wrapped = await anyOf(keepers).wrap(KEY)
    for (const keeper of keepers) expect(await anyOf([keeper]).unwrap(wrapped)).toEqual(KEY)
    expect(await anyOf(keepers).unwrap(wrapped)).toEqual(KEY)
    expect(await anyOf([unlock(3), passphrase('another')]).unwrap(wrapped)).toBeNull()
    expect(await unlock(1).unwrap(wrapped)).toBeNull()
  })

  it('stores the ids of its wrappers in the wrapped key, and wrapperIdsOf returns null for other keys', async () => {
    const keepers = [passphrase('one'), unlock(2)]
    const wrapped = await anyOf(keepers).wrap(KEY)
    expect(wrapperIdsOf(wrapped)).toEqual(keepers.map(({ id }) => id))
    expect(wrapperIdsOf(await unlock(2).wrap(KEY))).toBeNull()
    expect(wrapperIdsOf(new Uint8Array(0))).toBeNull()
  })

  it('accepts wrappers with the same id, such as two passphrases', async () => {
    const [one, two] = [passphrase('one'), passphrase('two')]
    const wrapped = await anyOf([one, two]).wrap(KEY)
    expect(await anyOf([two]).unwrap(wrapped)).toEqual(KEY)
    expect(await anyOf([one]).unwrap(wrapped)).toEqual(KEY)
    expect(await anyOf([passphrase('three')]).unwrap(wrapped)).toBeNull()
  })

  it('has an id that depends on the set of wrappers, and not on their order', () => {
    const [a, b] = [unlock(1), unlock(2)]
    expect(anyOf([a, b]).id).toMatch(/^any-of-[0-9a-f]{16}$/)
    expect(anyOf([a, b]).id).toBe(anyOf([b, a]).id)
    expect(anyOf([a, b]).id).not.toBe(anyOf([a]).id)
  })

  it('tries the wrappers in the given order, each only with its own part, and stops at the first success', async () => {
    const [first, second, stranger] = [padded('first', 40), padded('second', 50), padded('stranger', 60)]
    const wrapped = await anyOf([first, second]).wrap(KEY)
    await anyOf([stranger, second, first]).unwrap(wrapped)
    expect([first.asked, second.asked, stranger.asked]).toEqual([[], [50], []])
  })

  it('unwraps with another wrapper if one wrapper is unreachable', async () => {
    const wrapped = await anyOf([padded('service', 40), unlock(1)]).wrap(KEY)
    expect(await anyOf([broken('service'), unlock(1)]).unwrap(wrapped)).toEqual(KEY)
  })

  it('reports an unreachable wrapper if no other wrapper can unwrap the key', async () => {
    const wrapped = await anyOf([padded('service', 40), unlock(1)]).wrap(KEY)
    await expect(anyOf([broken('service'), unlock(2)]).unwrap(wrapped)).rejects.toThrowCode('KEEPER_UNREACHABLE')
    // This unreachable wrapper is not named in the wrapped key, so it is not tried.
    expect(await anyOf([broken('another'), unlock(2)]).unwrap(wrapped)).toBeNull()
  })

  it('fails to wrap if any wrapper fails', async () => {
    await expect(anyOf([unlock(1), broken('service')]).wrap(KEY)).rejects.toThrowCode('KEEPER_UNREACHABLE')
  })

  it('refuses wrapped keys that are too large together, or empty', async () => {
    await expect(anyOf([padded('a', 2000), padded('b', 2100)]).wrap(KEY)).rejects.toThrowCode(
      'KEEPER_WRAPPING_TOO_LARGE',
    )
    const empty: KeyWrapper = { id: 'empty', wrap: () => new Uint8Array(0), unwrap: () => null }
    await expect(anyOf([empty]).wrap(KEY)).rejects.toThrowCode('KEEPER_WRAPPING_TOO_LARGE')
    const full = await anyOf([padded('a', 2000), padded('b', 2082)]).wrap(KEY)
    expect(full).toHaveLength(4096)
    await expect(anyOf([padded('a', 2000), padded('b', 2083)]).wrap(KEY)).rejects.toThrowCode(
      'KEEPER_WRAPPING_TOO_LARGE',
    )
  })

  it('requires one to eight wrappers, each with a lock and a valid id', () => {
    expect(() => anyOf([])).toThrow(RangeError)
    expect(() => anyOf(Array.from({ length: 9 }, (_, at) => unlock(at)))).toThrow(RangeError)
    expect(() => anyOf(Array.from({ length: 8 }, (_, at) => unlock(at)))).not.toThrow()
    expect(() => anyOf([unlock(1), clearWrapper])).toThrow(TypeError)
    for (const id of ['', 'a b', 'é', 'x'.repeat(129)]) expect(() => anyOf([padded(id, 40)])).toThrow(RangeError)
  })

  it('law: never throws on arbitrary bytes, and unwraps nothing from a malformed list', async () => {
    const wrapper = anyOf([unlock(1), padded('a', 40)])
    const wrapped = await wrapper.wrap(KEY)
    const changed = fc.tuple(fc.nat(wrapped.length - 1), fc.nat(255)).map(([at, byte]) => wrapped.with(at, byte))
    await fc.assert(
      fc.property(fc.oneof(fc.uint8Array({ maxLength: 300 }), changed), async (bytes) => {
        const ids = wrapperIdsOf(bytes)
        const key = await wrapper.unwrap(bytes)
        if (ids === null) expect(key).toBeNull()
        else expect(ids.length).toBeLessThanOrEqual(8)
      }),
      { numRuns: 500 },
    )
  })

  it('refuses a malformed list of wrapped keys', async () => {
    const wrapped = await anyOf([unlock(1)]).wrap(KEY)
    expect(wrapperIdsOf(wrapped.with(5, 0))).toBeNull()
    expect(wrapperIdsOf(wrapped.with(5, 9))).toBeNull()
    expect(wrapperIdsOf(wrapped.with(4, 2))).toBeNull()
    expect(wrapperIdsOf(wrapped.with(7, 0x20))).toBeNull()
    expect(wrapperIdsOf(new Uint8Array(4097))).toBeNull()
    const none = new Uint8Array([...Buffer.from('LWKA'), 1, 1, 1, 0x61, 0, 0])
    expect(wrapperIdsOf(none)).toBeNull()
  })

  it('reads only a list of one to eight wrapped keys, with at most 4096 bytes', () => {
    const copyOf = (length: number) => [1, 0x61, length >> 8, length & 0xff, ...new Uint8Array(length)]
    const listOf = (lengths: number[]) =>
      new Uint8Array([...Buffer.from('LWKA'), 1, lengths.length, ...lengths.flatMap(copyOf)])
    const ones = (count: number) => Array.from({ length: count }, () => 1)
    expect(wrapperIdsOf(listOf([]))).toBeNull()
    expect(wrapperIdsOf(listOf(ones(8)))).toHaveLength(8)
    expect(wrapperIdsOf(listOf(ones(9)))).toBeNull()
    expect(listOf([4086])).toHaveLength(4096)
    expect(wrapperIdsOf(listOf([4086]))).toEqual(['a'])
    expect(wrapperIdsOf(listOf([4087]))).toBeNull()
  })
})

describe('a log with several key wrappers', () => {
  it(
    'opens with each wrapper, and distinguishes a wrong key from an unreachable service',
    requires('POSIX'),
    async () => {
      const plugIn = await startPlugIn()
      const service = kmsWrapper({ socketPath: plugIn.socketPath })
      const disk = crashDisk()
      const log = await createOn(disk, { wrapper: anyOf([service, passphrase('one')]) })
      await log.append([utf8('entry')])
      await log.close()
      for (const wrapper of [anyOf([service]), anyOf([passphrase('one')]), anyOf([service, passphrase('one')])]) {
        const opened = await openOn(disk, { wrapper })
        expect(await readAll(opened)).toEqual(['1:1:entry'])
        await opened.close()
      }
      await expect(openOn(disk)).rejects.toThrowCode('KEYS_LOCKED')
      await expect(openOn(disk, { wrapper: passphrase('one') })).rejects.toThrow(
        expect.objectContaining({
          code: 'KEYS_WRONG',
          message: expect.stringContaining('several key wrappers') as unknown,
        }),
      )
      await expect(openOn(disk, { wrapper: anyOf([passphrase('two')]) })).rejects.toThrowCode('KEYS_WRONG')
      await plugIn.close()
      await expect(openOn(disk, { wrapper: anyOf([service]) })).rejects.toThrowCode('KEEPER_UNREACHABLE')
      const opened = await openOn(disk, { wrapper: anyOf([service, passphrase('one')]) })
      // The rewrap must fail. Otherwise the service would silently lose its access.
      await expect(opened.rewrap(anyOf([service, unlock(1)]))).rejects.toThrowCode('KEEPER_UNREACHABLE')
      await opened.close()
      const after = await openOn(disk, { wrapper: anyOf([passphrase('one')]) })
      await after.close()
    },
  )

  it('adds and removes a wrapper with rewrap', async () => {
    const disk = crashDisk()
    const log = await createOn(disk, { wrapper: anyOf([unlock(1), unlock(2)]) })
    await log.append([utf8('entry')])
    await log.rewrap(anyOf([unlock(2), unlock(3)]))
    await log.close()
    await expect(openOn(disk, { wrapper: anyOf([unlock(1)]) })).rejects.toThrowCode('KEYS_WRONG')
    for (const fill of [2, 3]) {
      const opened = await openOn(disk, { wrapper: anyOf([unlock(fill)]) })
      expect(await readAll(opened)).toEqual(['1:1:entry'])
      await opened.close()
    }
  })

  it('is not created if no KMS plug-in listens on the socket', async () => {
    const service = kmsWrapper({ socketPath: `${tempDir()}/absent.sock` })
    await expect(createOn(crashDisk(), { wrapper: service })).rejects.toThrowCode('KEEPER_UNREACHABLE')
  })
})
