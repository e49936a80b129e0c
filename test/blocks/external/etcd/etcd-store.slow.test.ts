import { checkStore, openCa } from 'leastwise/identity/node'
import { allowClearText, type EtcdClient, etcdClient, etcdStore } from 'leastwise/stores'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { EtcdLogError, type EtcdLogErrorCode } from '../../../../blocks/external/src/etcd/errors.ts'
import type { KeyRange, KeyValue } from '../../../../blocks/external/src/etcd/etcd.ts'
import { newCsr, newGrant } from '../../machine/support.ts'

const refusal = (code: EtcdLogErrorCode) => new EtcdLogError(code, 'refused')

/** The three calls that the store makes, on a map. Like the real client, it takes no answer above 16 MiB. */
function fakeEtcd() {
  const values = new Map<string, Uint8Array>()
  const keysIn = ({ key, end = `${key}\0` }: KeyRange) =>
    [...values.keys()].filter((each) => each >= key && each < end).sort()
  const range = vi.fn<EtcdClient['range']>(async (request) => {
    const keys = keysIn(request)
    const kvs = keys.slice(0, request.limit).map((key) => ({ key, value: values.get(key) }) as KeyValue)
    if (kvs.reduce((sum, { value }) => sum + value.length, 0) > 16 * 2 ** 20) throw refusal('ETCD_ANSWER_INVALID')
    return { revision: 1n, kvs, more: kvs.length < keys.length }
  })
  const txn = vi.fn<EtcdClient['txn']>(async ({ compare, success }) => {
    const succeeded = compare.every(({ key, is }) => values.has(key) === (is === '>'))
    for (const operation of succeeded ? success : []) {
      if (operation.kind === 'put') values.set(operation.key, operation.value)
      if (operation.kind === 'delete') for (const key of keysIn(operation)) values.delete(key)
    }
    return { revision: 7n, succeeded, ranges: [] }
  })
  const compact = vi.fn<EtcdClient['compact']>(async () => undefined)
  return { values, range, txn, compact, etcd: { range, txn, compact } as unknown as EtcdClient }
}

async function filled(sizes: readonly number[], options?: Parameters<typeof etcdStore>[1]) {
  const fake = fakeEtcd()
  const store = etcdStore(fake.etcd, options)
  for (const [index, size] of sizes.entries()) await store.append('a', index, new Uint8Array(size))
  const indexes = async () => (await store.read('a', 0)).map(({ index }) => index)
  return { ...fake, store, indexes }
}

const small = (count: number): number[] => Array.from({ length: count }, () => 10)

describe('etcdStore', () => {
  it('passes checkStore', async () => {
    await expect(checkStore(etcdStore(fakeEtcd().etcd))).resolves.toBeUndefined()
  })

  it('takes no new CA without an unlock key', async () => {
    const { etcd, values } = fakeEtcd()
    await expect(openCa({ store: etcdStore(etcd) })).rejects.toThrow('unlockKey')
    expect(values.size).toBe(0)
  })

  it('keeps a prefix apart from one that continues it with a name and digits', async () => {
    const { etcd, indexes } = await filled([1], { prefix: '/' })
    await etcdStore(etcd, { prefix: '/a/1/' }).append('a', 0, Uint8Array.of(1))
    expect(await indexes()).toEqual([0])
  })

  it('reads many small records in few pages', async () => {
    const { indexes, range } = await filled(small(1000))
    expect(await indexes()).toHaveLength(1000)
    expect(range).toHaveBeenCalledTimes(4)
  })

  it('reads large records that follow small ones', async () => {
    const { indexes } = await filled([...small(8), ...small(20).fill(2 ** 20)])
    expect(await indexes()).toHaveLength(28)
  })

  it('refuses a record that could make a page too large', async () => {
    const { store } = await filled([])
    await expect(store.append('a', 0, new Uint8Array(2 ** 20 + 1))).rejects.toThrowCode('ENTRY_TOO_LARGE')
  })

  it('takes a state that outgrows a record in parts, without a warning', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => warn.mockRestore())
    const { etcd, values } = fakeEtcd()
    const options = { store: etcdStore(etcd), unlockKey: generateUnlockKey() }
    await using ca = await openCa(options)
    const csr = await newCsr()
    const hasParts = () => values.values().some((value) => Buffer.from(value.subarray(0, 30)).includes(' part '))
    let nodeCount = 0
    for (; !hasParts(); nodeCount += 100)
      await Promise.all(Array.from({ length: 100 }, async () => await ca.sign(csr, newGrant())))
    await using reopened = await openCa(options)
    expect(await reopened.nodes()).toHaveLength(nodeCount)
    expect(warn).not.toHaveBeenCalled()
  })

  it('gives no gap if a trim comes between two pages', async () => {
    const { store, range, indexes } = await filled(small(12))
    const read = range.getMockImplementation()!
    range.mockImplementationOnce(async (...call) => await read(...call).finally(async () => await store.trim('a', 10)))
    expect(await indexes()).toEqual([10, 11])
  })

  it('does not hide a record that is lost between two pages', async () => {
    const { values, indexes } = await filled(small(10))
    values.delete('/leastwise-blocks/a@0000000000000008')
    expect(await indexes()).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 9])
  })

  it('repeats a request without an answer, and no refused one', async () => {
    const { store, txn } = await filled([])
    txn.mockRejectedValueOnce(refusal('ETCD_UNREACHABLE'))
    expect(await store.append('a', 0, Uint8Array.of(1))).toBe(true)
    txn.mockRejectedValueOnce(refusal('ETCD_FULL'))
    await expect(store.append('a', 1, Uint8Array.of(1))).rejects.toThrowCode('ETCD_FULL')
  })

  it.each([
    [undefined, [7n]],
    ['keep', []],
  ] as const)('with the history %s compacts at the revisions %o', async (history, revisions) => {
    const { store, compact } = await filled(small(3), history && { history })
    await store.trim('a', 2)
    expect(compact.mock.calls.map(([revision]) => revision)).toEqual(revisions)
  })

  it('warns once of a denied compaction, and goes on without asking again', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => warn.mockRestore())
    const { store, compact, indexes } = await filled(small(3))
    compact.mockRejectedValue(refusal('ETCD_REFUSED'))
    for (const before of [1, 2]) await store.trim('a', before)
    expect(await indexes()).toEqual([2])
    expect(compact).toHaveBeenCalledOnce()
    expect(warn).toHaveBeenCalledExactlyOnceWith(expect.any(String), { code: 'LEASTWISE_STORE_KEEPS_HISTORY' })
  })

  it.each([{ history: 'kep' }, { prefix: 'a b' }, { prefix: 'a@' }, { prefx: '/a/' }])('refuses %o', (options) => {
    expect(() => etcdStore(fakeEtcd().etcd, options as never)).toThrow(TypeError)
  })

  it("refuses the client's options in place of a client", () => {
    expect(() => etcdStore({ endpoints: [] } as never)).toThrow('etcdClient')
  })
})

it.each([
  undefined,
  { endpoints: 'https://127.0.0.1:2379' },
  { endpoints: ['localhost:2379'] },
  { endpoints: ['http://127.0.0.1:2379'] },
  { endpoints: ['https://127.0.0.1:2379'], tls: { ca: '', cert: '', key: '' } },
  { endpoints: ['https://127.0.0.1:2379'], tls: { certificateChain: '', privateKey: '' } },
  { endpoints: ['http://127.0.0.1:2379'], [allowClearText]: true, callTimeoutMs: Number.NaN },
])('etcdClient refuses %o', (options) => {
  expect(() => etcdClient(options as never)).toThrow(TypeError)
})
