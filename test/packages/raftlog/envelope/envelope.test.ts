import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { anyOf, clearWrapper, type KeyWrapper } from 'leastwise/raftlog'
import { describe, expect, it, vi } from 'vitest'
import { DATA, KEY, MemoryKeys, NEXT_KEY, open, setUp, wrapperFor } from './envelope-bed.ts'

const listOf = (...bytes: number[]): KeyWrapper => anyOf(bytes.map(wrapperFor))
/** All passphrases have one id, too. */
const withSharedId = (byte: number): KeyWrapper => ({ ...wrapperFor(byte), id: 'shared' })
/** All of these lists have one id. */
const listWithPassphrase = (byte: number): KeyWrapper => anyOf([wrapperFor(9), withSharedId(byte)])
const nestedList = (byte: number): KeyWrapper => anyOf([wrapperFor(8), listWithPassphrase(byte)])
const INNER_ID = listWithPassphrase(1).id

describe('openEnvelope', () => {
  it('creates no keys without create, or if load has lost its result', async () => {
    const keys = new MemoryKeys()
    await expect(open(keys)).rejects.toThrowCode('LOG_MISSING')
    vi.spyOn(keys, 'load').mockResolvedValue(undefined as never)
    await expect(open(keys, { create: true })).rejects.toThrow(/the result of keys\.load/)
    expect(keys.bytes).toBeNull()
  })

  it.each([
    ['another unlock key', { unlockKey: NEXT_KEY }, 'KEYS_WRONG'],
    ['two other unlock keys', { unlockKey: [NEXT_KEY, wrapperFor(1)] }, 'KEYS_WRONG'],
    ['no lock', { unlockKey: clearWrapper }, 'KEYS_LOCKED'],
    ['a cut unlock key', { unlockKey: KEY.slice(0, -3) }, 'UNLOCK_KEY_MALFORMED'],
    ['a public key', { unlockKey: { ...wrapperFor(1), isPublic: true } }, 'KEEPER_PUBLIC'],
    ['another cluster', { clusterId: 'd' }, 'LOG_FOREIGN'],
    ['another log', { logId: 'n2', unlockKey: [KEY, NEXT_KEY] }, 'LOG_FOREIGN'],
  ] as const)('refuses %s, and leaves the keys unchanged', async (_, options, code) => {
    const { keys } = await setUp()
    const before = keys.bytes
    await expect(open(keys, { create: true, ...options })).rejects.toThrowCode(code)
    expect(keys.bytes).toBe(before)
  })

  it.each([
    [{ unlockKey: [] }, /one key, or the pair/],
    [{ unlockKey: [KEY, KEY, KEY] }, /one key, or the pair/],
    [{ unlockKey: [KEY, clearWrapper] }, /must not have clearWrapper/],
    [{ unlockKey: 42 }, /unlockKey must be the text SWMKEY/],
    [{ logId: 'node 1' }, /visible ASCII/],
    [{ clusterId: '' }, /visible ASCII/],
    [{ create: 'false' }, /create must be true or false, but is a string/],
  ])('names a wrong option: $1', async (options, message) => {
    await expect(setUp(options as never)).rejects.toThrow(message)
  })

  it('refuses unlocked keys in place of locked ones', async () => {
    const { keys } = await setUp({ unlockKey: clearWrapper })
    await expect(open(keys)).rejects.toThrowCode('KEYS_WRONG')
  })

  it('reads an unlock key with a byte order mark, quotes and a line end', async () => {
    const { keys, record } = await setUp()
    expect((await open(keys, { unlockKey: `\uFEFF"${KEY}"\r\n` })).decrypt('1', record)).toEqual(DATA)
  })

  it('notices a storage that keeps the keys as text, before the first record', async () => {
    const keys = new MemoryKeys()
    const save = async (bytes: Uint8Array) => await keys.save(Buffer.from(Buffer.from(bytes).toString()))
    await expect(open({ load: async () => await keys.load(), save }, { create: true })).rejects.toThrowCode(
      'STORE_FAILED',
    )
  })

  it('accepts a key wrapper that returns a Buffer', async () => {
    const inner = wrapperFor(1)
    const unlockKey = { ...inner, unwrap: async (wrapped: Uint8Array) => Buffer.from((await inner.unwrap(wrapped))!) }
    const { keys, record } = await setUp({ unlockKey })
    expect((await open(keys, { unlockKey })).decrypt('1', record)).toEqual(DATA)
  })

  it.each([
    ['unlock keys', NEXT_KEY, KEY, KEY],
    ['wrappers with one id', withSharedId(2), withSharedId(1), withSharedId(1)],
    ['lists that share a keeper', listOf(1, 3), listOf(1, 2), listOf(2, 4)],
    ['lists with one id', listWithPassphrase(2), listWithPassphrase(1), anyOf([withSharedId(1)])],
    ['lists inside lists', nestedList(2), nestedList(1), anyOf([{ ...anyOf([withSharedId(1)]), id: INNER_ID }])],
  ])('retires the former of a pair of %s, and saves only once', async (_, next, former, leaked) => {
    const { keys, record } = await setUp({ unlockKey: former })
    const save = vi.spyOn(keys, 'save')
    await open(keys, { unlockKey: [next, former] })
    await open(keys, { unlockKey: [next, former] })
    expect(save).toHaveBeenCalledOnce()
    await expect(open(keys, { unlockKey: leaked })).rejects.toThrowCode('KEYS_WRONG')
    expect((await open(keys, { unlockKey: next })).decrypt('1', record)).toEqual(DATA)
  })

  it('changes from one list to another with the same id if a wrapper throws for the key of another', async () => {
    const service = (byte: number): KeyWrapper => ({
      ...withSharedId(byte),
      unwrap: async (wrapped) => {
        const key = await wrapperFor(byte).unwrap(wrapped)
        if (key === null) throw new Error('not our key')
        return key
      },
    })
    const [former, next] = [1, 2].map((byte) => anyOf([wrapperFor(9), service(byte)]))
    const { keys, record } = await setUp({ unlockKey: former! })
    await open(keys, { unlockKey: [next!, former!] })
    expect((await open(keys, { unlockKey: anyOf([service(2)]) })).decrypt('1', record)).toEqual(DATA)
  })

  it.each([
    ['is unreachable', () => Promise.reject(new Error('unreachable'))],
    ['may only encrypt', () => null],
  ])('saves nothing for a pair of lists whose change is done, if a wrapper of both %s', async (_, unwrap) => {
    const listOfThree = (byte: number) => anyOf([wrapperFor(9), withSharedId(byte), { ...wrapperFor(8), unwrap }])
    const { keys, record } = await setUp({ unlockKey: listOfThree(2) })
    const save = vi.spyOn(keys, 'save')
    const envelope = await open(keys, { unlockKey: [listOfThree(2), listOfThree(1)] })
    expect(envelope.decrypt('1', record)).toEqual(DATA)
    expect(save).not.toHaveBeenCalled()
  })
})

describe('the rotation of an envelope', () => {
  it.each([
    ['an unlock key', KEY, NEXT_KEY],
    ['a wrapper with the same id', withSharedId(1), withSharedId(2)],
    ['a list that shares a keeper', listOf(1, 2), listOf(1, 3)],
    ['a list with the same id', listWithPassphrase(1), listWithPassphrase(2)],
    ['a list inside a list', nestedList(1), nestedList(2)],
  ])('to %s leaves no copy of the keys with which the former key reads a new record', async (_, former, next) => {
    const { keys, envelope } = await setUp({ unlockKey: wrapperFor(9) })
    keys.timeouts = 1
    await expect(envelope.rotate(former)).rejects.toThrow('timed out')
    await envelope.rotate(next)
    const thief = await open(new MemoryKeys(keys.late[0]), { unlockKey: former })
    expect(() => thief.decrypt('2', envelope.encrypt('2', DATA))).toThrowCode('RECORD_UNKNOWN_KEY')
  })

  it('refuses an undefined key and a wrapper that cannot decrypt, and goes on with its key', async () => {
    const { keys, envelope, record } = await setUp()
    await expect(envelope.rotate(undefined)).rejects.toThrow(/unlockKey is undefined/)
    await expect(envelope.rotate({ ...wrapperFor(1), unwrap: () => null })).rejects.toThrowCode('KEYS_WRONG')
    await envelope.rotate()
    expect((await open(keys)).decrypt('1', record)).toEqual(DATA)
  })

  it('does not return to the former unlock key after a failed change', async () => {
    const { keys, envelope, record } = await setUp()
    keys.timeouts = 1
    await expect(envelope.rotate(NEXT_KEY)).rejects.toThrow('timed out')
    await expect(envelope.rotate()).rejects.toThrowCode('LOG_BUSY')
    await expect(envelope.prune([record])).rejects.toThrowCode('LOG_BUSY')
    await envelope.rotate(NEXT_KEY)
    expect(await envelope.prune([record])).toBe(1)
  })

  it.each([
    ['wrapper', wrapperFor],
    ['list', listWithPassphrase],
  ])('survives a save that arrives after its retry with a new object for the same %s', async (_, create) => {
    const { keys, envelope } = await setUp()
    keys.timeouts = 1
    await expect(envelope.rotate(create(1))).rejects.toThrow('timed out')
    await envelope.rotate(create(1))
    const record = envelope.encrypt('2', DATA)
    keys.bytes = keys.late[0]!
    expect((await open(keys, { unlockKey: create(1) })).decrypt('2', record)).toEqual(DATA)
    expect(await envelope.prune([record])).toBe(0)
  })

  it('refuses overlapping changes, and changes by a stale envelope', async () => {
    const { keys, envelope, record } = await setUp()
    const stale = await open(keys)
    await Promise.all([envelope.rotate(), expect(envelope.prune([record])).rejects.toThrow(/are being changed/)])
    await expect(stale.rotate()).rejects.toThrowCode('LOG_BUSY')
    expect((await open(keys)).decrypt('2', envelope.encrypt('2', DATA))).toEqual(DATA)
  })

  it('saves whole keys if the envelope is disposed meanwhile, and then wipes them', async () => {
    const bytes = vi.fn(systemRandom.bytes)
    const { keys, envelope, record } = await setUp({ random: { bytes } })
    const rotation = envelope.rotate()
    envelope[Symbol.dispose]()
    await rotation
    expect((await open(keys)).decrypt('1', record)).toEqual(DATA)
    expect(bytes.mock.results.filter(({ value }) => (value as Uint8Array).every((byte) => byte === 0))).toHaveLength(2)
    expect(() => envelope.encrypt('2', DATA)).toThrowCode('LOG_CLOSED')
    await expect(envelope.rotate()).rejects.toThrowCode('LOG_CLOSED')
  })
})

describe('the pruning of an envelope', () => {
  it('keeps the key of a record that waits for its write, until a newer record is stored', async () => {
    const { keys, envelope, record } = await setUp()
    await envelope.rotate()
    const waiting = envelope.encrypt('2', DATA)
    await envelope.rotate()
    await envelope.rotate()
    expect(await envelope.prune([record])).toBe(2)
    expect((await open(keys)).decrypt('2', waiting)).toEqual(DATA)

    expect(await envelope.prune([envelope.encrypt('snapshot', DATA)])).toBe(0)
    for (const each of [envelope, await open(keys)])
      expect(() => each.decrypt('2', waiting)).toThrowCode('RECORD_UNKNOWN_KEY')
  })

  it('deletes nothing for an empty list, a foreign record or other bytes', async () => {
    const { keys, envelope, record } = await setUp()
    await envelope.rotate()
    await expect(envelope.prune([])).rejects.toThrow(/no record/)
    await expect(envelope.prune([(await setUp()).record])).rejects.toThrowCode('RECORD_UNKNOWN_KEY')
    await expect(envelope.prune([keys.bytes!])).rejects.toThrowCode('RECORD_MALFORMED')
    expect((await open(keys)).decrypt('1', record)).toEqual(DATA)
  })
})
