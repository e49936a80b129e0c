// A process may end between the deletion of a trim and its compaction. The next opening then compacts.
import { type EtcdClient, etcdStore } from 'leastwise/stores'
import { expect, it, vi } from 'vitest'
import { EtcdLogError } from '../../../../blocks/external/src/etcd/errors.ts'
import { collectWarnings } from '../../../support/warnings.ts'

const SNAPSHOT_REVISION = 10n
const DELETION_REVISION = 500n
const NEWEST_REVISION = 1_000_000n

/** An etcd with the record 1. The record 0 was there until its deletion, and the history begins at `oldestRevision`. */
function etcdAfterTrim(oldestRevision: bigint) {
  const range = vi.fn(async ({ key, end, revision = NEWEST_REVISION }: Parameters<EtcdClient['range']>[0]) => {
    if (revision < oldestRevision) throw new EtcdLogError('ETCD_COMPACTED', 'compacted')
    const isDeletedKey = end === undefined && key.endsWith('0')
    const record = { key: key.replace(/0$/, '1'), value: Uint8Array.of(1), createRevision: SNAPSHOT_REVISION }
    const kvs = isDeletedKey && revision >= DELETION_REVISION ? [] : [record]
    return await Promise.resolve({ revision: NEWEST_REVISION, kvs, more: false })
  })
  const compact = vi.fn<EtcdClient['compact']>().mockResolvedValue()
  return { range, compact, etcd: { range, compact, txn: vi.fn() } as unknown as EtcdClient }
}

it.each([
  ['nobody has compacted', 1n],
  ['another name was compacted after the snapshot', SNAPSHOT_REVISION + 1n],
  ['another name was compacted just before the deletion', DELETION_REVISION - 1n],
])('an opening compacts if %s', async (_, oldestRevision) => {
  const { etcd, compact } = etcdAfterTrim(oldestRevision)
  expect(await etcdStore(etcd).read('a', 0)).toHaveLength(1)
  expect(compact).toHaveBeenCalledExactlyOnceWith(NEWEST_REVISION, expect.anything())
})

it.each([DELETION_REVISION, 777_777n, NEWEST_REVISION])(
  'an opening leaves a history from the revision %d alone, and the next opening needs no search',
  async (oldestRevision) => {
    const { etcd, compact, range } = etcdAfterTrim(oldestRevision)
    const store = etcdStore(etcd)
    await store.read('a', 0)
    expect(range.mock.calls.length).toBeLessThan(25)
    range.mockClear()
    await store.read('b', 0)
    expect(range.mock.calls.length).toBeLessThanOrEqual(3)
    expect(compact).not.toHaveBeenCalled()
  },
)

it("neither a poll nor an opening with history: 'keep' looks into the history", async () => {
  const { etcd, range } = etcdAfterTrim(1n)
  await etcdStore(etcd).read('a', 1)
  await etcdStore(etcd, { history: 'keep' }).read('a', 0)
  expect(range).toHaveBeenCalledTimes(2)
})

it('an opening gets its records, and warns, if the compaction fails', async () => {
  const warnings = collectWarnings()
  const { etcd, compact } = etcdAfterTrim(1n)
  compact.mockRejectedValue(new EtcdLogError('ETCD_ANSWER_INVALID', 'no such answer'))
  expect(await etcdStore(etcd).read('a', 0)).toHaveLength(1)
  expect(warnings()).toEqual([expect.stringContaining("may stay in etcd's history")])
})
