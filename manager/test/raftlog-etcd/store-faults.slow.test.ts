import { type EtcdClient, EtcdLogError } from 'leastwise/raftlog-etcd'
import { expect, it } from 'vitest'
import { utf8 } from '../../../test/blocks/log/support/log-support.ts'
import { testCluster } from './etcd-support.ts'

const call = { signal: new AbortController().signal }

/** A log with a snapshot of three chunks, and a reader that runs `before` ahead of each read of chunks. */
async function withSnapshot(before: (scene: Scene, reads: number) => Promise<void>) {
  const cluster = testCluster()
  const writer = await cluster.create()
  const client = cluster.etcd.connect()
  const save = async (): Promise<void> => {
    const { last } = await writer.append([utf8('entry')])
    await writer.saveSnapshot({ index: last, term: 1n, data: new Uint8Array(2_200_000) })
    await writer.compact(last)
  }
  const compact = async (): Promise<void> => {
    await writer.append([utf8('entry')])
    await client.compact(cluster.etcd.revision(), call)
  }
  await save()
  let reads = 0
  const range: EtcdClient['range'] = async (request, options) => {
    if (request.key.includes('/snapshots/') && (reads += 1) > 1) await before({ save, compact }, reads)
    return await client.range(request, options)
  }
  const reader = await cluster.open('m1', { etcd: { ...client, range } })
  return { bytes: (await reader.loadSnapshot())?.data.length, reads }
}

interface Scene {
  readonly save: () => Promise<void>
  readonly compact: () => Promise<void>
}

it('a reader reads each chunk once, although the store compacts its history meanwhile', async () => {
  expect(await withSnapshot(({ compact }) => compact())).toEqual({ bytes: 2_200_000, reads: 3 })
})

it('a reader whose snapshot was replaced reads the next one in one call', async () => {
  const read = await withSnapshot(async ({ save }, reads) => {
    if (reads !== 3) await save()
  })
  expect(read).toEqual({ bytes: 2_200_000, reads: 3 })
})

it('a reader keeps its chunks when the connection breaks', async () => {
  const lost = new EtcdLogError('ETCD_UNREACHABLE', 'no answer')
  const read = await withSnapshot((_, reads) => (reads === 3 ? Promise.reject(lost) : Promise.resolve()))
  expect(read).toEqual({ bytes: 2_200_000, reads: 4 })
})

it('follow ends at a refused login, unless it has retryRefusals', async () => {
  let refusals = 0
  const cluster = testCluster((client) => ({
    ...client,
    range: async (request, options) => {
      if ((refusals -= 1) >= 0) throw new EtcdLogError('ETCD_UNTRUSTED', 'wrong password')
      return await client.range(request, options)
    },
  }))
  await using log = await cluster.create()
  await log.append([utf8('entry')])
  refusals = 3
  await expect(log.follow(call).next()).rejects.toThrowCode('ETCD_UNTRUSTED')
  expect((await log.follow({ ...call, retryRefusals: true }).next()).value).toMatchObject({ kind: 'entries' })
})

it('a stored append whose answer is lost gives APPEND_UNKNOWN, whatever error the next read has', async () => {
  let state: 'working' | 'armed' | 'lost' = 'working'
  const cluster = testCluster((client) => ({
    ...client,
    txn: async (request, options) => {
      if (state === 'lost') throw new EtcdLogError('ETCD_ANSWER_INVALID', 'the answer is cut')
      const answer = await client.txn(request, options)
      if (state === 'working' || request.compare.length === 0) return answer
      state = 'lost'
      throw new EtcdLogError('ETCD_UNREACHABLE', 'no answer')
    },
    range: async (request, options) => {
      if (state === 'lost') throw new EtcdLogError('ETCD_ANSWER_INVALID', 'the answer is cut')
      return await client.range(request, options)
    },
  }))
  await using log = await cluster.create()
  state = 'armed'
  await expect(log.append([utf8('entry')])).rejects.toThrowCode('APPEND_UNKNOWN')
  state = 'working'
  expect(await log.refresh(call)).toMatchObject({ index: 1n })
})

it.each([
  [{}, 'APPEND_UNKNOWN', 'Example did not say whether'],
  [{ notApplied: true } as const, 'ETCD_UNREACHABLE', 'no answer'],
])('an append whose calls fail with %o gives %s', async (options, code, words) => {
  const cluster = testCluster()
  await cluster.create()
  const client = cluster.etcd.connect()
  const txn: EtcdClient['txn'] = async (request, given) => {
    if (request.compare.length > 0) throw new EtcdLogError('ETCD_UNREACHABLE', 'no answer', options)
    return await client.txn(request, given)
  }
  const log = await cluster.open('m1', { etcd: { ...client, storeName: 'Example', txn } })
  await expect(log.append([utf8('entry')])).rejects.toMatchObject({
    code,
    message: expect.stringContaining(words) as string,
  })
})
