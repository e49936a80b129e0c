import { nodeCipherSuite as suite } from 'leastwise/raftlog/node'
import { clearWrapper, derivedKeyWrapper, unlockKeyWrapper } from 'leastwise/raftlog/parts'
import { describe, expect, it } from 'vitest'
import { keyOfSalt, openSalted } from '../../../../packages/raftlog/src/keys/key-wrapper.ts'
import { decodeKeyring, MAX_WRAPPED_BYTES, openKeyring } from '../../../../packages/raftlog/src/keys/keyring.ts'
import { hash512 } from '../../../../packages/raftlog/src/keys/secretbox.ts'
import { wrapKeyring } from '../../../packages/raftlog/support/stored-forms.ts'
import { seededRandom } from '../../../support/seeded-random.ts'
import { craftedLog } from '../support/crafted-files.ts'

const KEK = seededRandom(1).bytes(32)

describe('a stored key ring', () => {
  /** Encodes a ring with one wrapped key for each of `lengths`. */
  function ring({ magic = 'LWKR', version = 1, count = 1, lengths = [32] }): Uint8Array {
    const keys = lengths.flatMap((length, nth) => [
      Buffer.alloc(16, nth),
      Buffer.of(length >> 8, length & 0xff),
      Buffer.alloc(length),
    ])
    return Buffer.concat([Buffer.from(magic), Buffer.of(version, count, 5), Buffer.from('clear'), ...keys])
  }

  it.each([
    ['one key in version 1', {}],
    ['one key in version 2', { version: 2 }],
    ['two keys in version 1', { count: 2, lengths: [32, 32] }],
    ['a wrapped key of one byte', { lengths: [1] }],
    ['a wrapped key of the largest size', { lengths: [MAX_WRAPPED_BYTES] }],
  ])('is read if it has %s', (_, fields) => {
    expect(decodeKeyring(ring(fields)).wrapperId).toBe('clear')
  })

  it.each([
    ['another magic number', { magic: 'LWKS' }],
    ['one key and the count 0', { count: 0 }],
    ['one key and the count 3', { count: 3 }],
    ['two keys in version 2', { version: 2, count: 2, lengths: [32, 32] }],
    ['an empty wrapped key', { lengths: [0] }],
    ['a wrapped key that is one byte too large', { lengths: [MAX_WRAPPED_BYTES + 1] }],
  ])('is refused if it has %s', (_, fields) => {
    expect(() => decodeKeyring(ring(fields))).toThrowCode('KEYS_MALFORMED')
  })
})

describe('openKeyring', () => {
  const ringOf = async (length: number, wrapper = clearWrapper) =>
    await wrapKeyring({ current: { id: '', dek: new Uint8Array(length).fill(7) }, pending: null }, wrapper, suite)

  it.each([31, 33])('refuses a data key of %i bytes, although its id matches', async (length) => {
    expect((await openKeyring(await ringOf(32), clearWrapper, suite)).current.dek).toHaveLength(32)
    await expect(openKeyring(await ringOf(length), clearWrapper, suite)).rejects.toThrowCode('KEYS_MALFORMED')
  })

  it('refuses another unlock key with KEYS_WRONG', async () => {
    const right = unlockKeyWrapper(KEK, seededRandom(2))
    const wrong = unlockKeyWrapper(new Uint8Array(32), seededRandom(3))
    const ring = await ringOf(32, right)
    expect((await openKeyring(ring, right, suite)).current.dek).toHaveLength(32)
    await expect(openKeyring(ring, wrong, suite)).rejects.toThrowCode('KEYS_WRONG')
  })
})

describe('the keys of a log', () => {
  it('derive no file key after they were closed', async () => {
    const { keys, clusterId, logId } = (await craftedLog()).context
    const at = { kind: 1, sequence: 1n, clusterId, logId, salt: new Uint8Array(32) }
    await expect(keys.fileKey(keys.writeKeyId(), at)).resolves.toHaveProperty('seal')
    keys.close()
    await expect(keys.fileKey(keys.writeKeyId(), at)).rejects.toThrowCode('LOG_CLOSED')
  })
})

describe('derivedKeyWrapper', () => {
  it('refuses a short unlock key, and does not pad it with zeros', () => {
    expect(() => derivedKeyWrapper(KEK.subarray(1), seededRandom(2))).toThrow('unlock key must have 32 bytes, got 31')
  })
})

describe('openSalted', () => {
  const wrap = async (plain: Uint8Array) => await derivedKeyWrapper(KEK, seededRandom(2)).wrap(plain)
  const keyOf = (salt: Uint8Array) => keyOfSalt(KEK, salt, hash512)
  const PLAIN = Uint8Array.of(1, 2, 3)

  it.each([0, 1, 2, 3, 4])('refuses an authentic box if byte %i of its mark is changed', async (at) => {
    const wrapped = await wrap(PLAIN)
    expect(openSalted(wrapped, keyOf)).toEqual(PLAIN)
    wrapped[at]! ^= 1
    expect(openSalted(wrapped, keyOf)).toBeNull()
  })

  it.each([
    ['no key', null],
    ['a wrong key', new Uint8Array(32)],
  ])('returns null if there is %s for the salt', async (_, key) => {
    expect(openSalted(await wrap(PLAIN), () => key)).toBeNull()
  })

  it('derives no key for input that is shorter than an empty box', async () => {
    const shortest = await wrap(new Uint8Array(0))
    expect(openSalted(shortest, keyOf)).toHaveLength(0)
    expect(openSalted(shortest.subarray(0, -1), () => expect.unreachable('a key was derived'))).toBeNull()
  })
})
