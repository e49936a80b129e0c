import type { Store } from 'leastwise/identity/node'
import type { KeyValueStore } from 'leastwise/raftlog-etcd'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import { testStore } from '../../../../test/support/test-store.ts'
import { createKeyValueClient } from '../../../packages/manager/src/stores/host/key-value-client.ts'
import type { ManagerStore } from '../../../packages/manager/src/stores/host/store-calls.ts'
import { replicaRowKey } from '../../../packages/manager/src/stores/replicas/rows.ts'

const call = { signal: new AbortController().signal }
const PROBE = replicaRowKey('write-probe')
const never = async (): Promise<never> => await new Promise(() => undefined)

const put = async (client: KeyValueStore, key: string, lease = 0n) =>
  await client.txn({ compare: [], success: [{ kind: 'put', key, value: Uint8Array.of(0), lease }] }, call)
const keysOf = async (client: KeyValueStore) =>
  (await client.range({ key: '/', end: '0' }, call)).kvs.map(({ key }) => key).filter((key) => key !== PROBE)

function setUp() {
  const [table, clock] = [testStore(), manualClock()]
  const connect = (more: Partial<ManagerStore> = {}): KeyValueStore => {
    const client = createKeyValueClient({ ...table.store, ...more }, clock)
    onTestFinished(() => void client.close())
    return client
  }
  /** Stores a key under a lease, and renews the lease as a manager does. */
  const hold = async (client: KeyValueStore, key: string): Promise<void> => {
    const { lease } = await client.grantLease(6000, call)
    await put(client, key, lease)
    const renew = async (): Promise<void> => {
      do await clock.sleep(2000, call)
      while ((await client.keepLease(lease, call)) === 6000)
    }
    renew().catch(() => undefined)
  }
  return { ...table, clock, connect, hold }
}

describe('a store that loses its last records', () => {
  it.each([PROBE, replicaRowKey('sightings')])('goes on if they have only written %s', async (key) => {
    const { connect, save } = setUp()
    const [first, second] = [connect(), connect()]
    await put(first, '/kept')
    const restore = save()
    await put(first, key)
    await keysOf(second)
    const { revision } = await put(first, key)
    restore()
    expect((await put(first, '/next')).revision).toBeGreaterThan(revision)
    for (const client of [first, second, connect()]) expect(await keysOf(client)).toEqual(['/kept', '/next'])
  })

  it('shows the change that another process has written in the place of a lost heartbeat', async () => {
    const { connect, save } = setUp()
    const client = connect()
    await put(client, '/kept')
    const restore = save()
    const { revision } = await put(client, PROBE)
    const watching = client.watch({ key: '/new' }, revision + 1n, call)[Symbol.asyncIterator]()
    const ended = expect(watching.next()).rejects.toThrowCode('ETCD_COMPACTED')
    restore()
    await put(connect(), '/new')
    expect(await keysOf(client)).toEqual(['/kept', '/new'])
    await ended
  })

  it.each([0, 2])(
    'is a rollback if a change is among them, also after %i records of another process',
    async (count) => {
      const { connect, save } = setUp()
      const client = connect()
      await put(client, '/kept')
      const restore = save()
      await put(client, '/eviction')
      await put(client, PROBE)
      restore()
      for (let at = 0; at < count; at += 1) await put(connect(), PROBE)
      await expect(keysOf(client)).rejects.toThrowCode('LOG_ROLLED_BACK')
    },
  )

  it('is no rollback if only a read lags, and names that cause', async () => {
    const { connect, store } = setUp()
    let last = Number.POSITIVE_INFINITY
    const client = connect({
      read: async (...given) => (await store.read(...given)).filter(({ index }) => index <= last),
    })
    for (const key of ['/kept', PROBE]) await put(client, key)
    last = 0
    await expect(keysOf(client)).rejects.toThrow('never read from a replica that lags')
    last = Number.POSITIVE_INFINITY
    expect(await keysOf(client)).toEqual(['/kept'])
  })
})

describe('a store that falls silent', () => {
  it('fails all waiting calls after 15 seconds, and stores none of them later', async () => {
    const { connect, store, clock } = setUp()
    const read = vi.fn(store.read)
    const client = connect({ read })
    await put(client, '/before')
    read.mockImplementation(never)
    await clock.advance(2000)
    const errors: unknown[] = []
    for (const key of ['/a', '/b', '/c', '/d']) put(client, key).catch((error: unknown) => errors.push(error))
    await clock.advance(15_000)
    expect(errors).toMatchObject(Array.from({ length: 4 }, () => ({ code: 'ETCD_UNREACHABLE', notApplied: true })))
    read.mockImplementation(store.read)
    await clock.advance(10_000)
    expect(await keysOf(client)).toEqual(['/before'])
  })

  it('fails no waiting call for one lost answer, or for many slow ones', async () => {
    const { connect, store, clock } = setUp()
    const [read, append] = [vi.fn(store.read), vi.fn(store.append)]
    const client = connect({ read, append })
    await put(client, '/a')
    read.mockImplementationOnce(never)
    append.mockImplementation(async (...given) => await clock.sleep(9000, call).then(() => store.append(...given)))
    await clock.advance(1000)
    await Promise.all([...['/b', '/c', '/d'].map(async (key) => await put(client, key)), clock.advance(40_000)])
    expect(await keysOf(client)).toEqual(['/a', '/b', '/c', '/d'])
  })

  it('leaves the outcome of an unanswered append open', async () => {
    const { connect, store, clock } = setUp()
    const read = vi.fn(store.read)
    const client = connect({ read, append: never })
    await keysOf(client)
    read.mockImplementation(never)
    const [error] = await Promise.all([put(client, '/a').catch((cause: unknown) => cause), clock.advance(15_000)])
    expect(error).toMatchObject({ code: 'ETCD_UNREACHABLE' })
    expect(error).not.toHaveProperty('notApplied')
  })
})

describe('a store with pollMs', () => {
  it.each([5000, 60_000])(
    'gets one read and one append in %i ms, and a faster process keeps the lease',
    async (pollMs) => {
      const { connect, store, clock, hold } = setUp()
      const [read, append] = [vi.fn(store.read), vi.fn(store.append)]
      const [quiet, fast] = [connect({ read, append, pollMs }), connect()]
      await hold(quiet, '/present')
      for (const method of [read, append]) method.mockClear()
      await clock.advance(3 * pollMs + 200)
      expect([read.mock.calls.length, append.mock.calls.length, quiet.polling?.isOnTime()]).toEqual([3, 3, true])
      expect(await keysOf(fast)).toEqual(['/present'])
      void quiet.close()
      await clock.advance(pollMs + 8500)
      expect(await keysOf(fast)).toEqual([])
    },
  )

  it('ends the ticket of a dead process after the usual time, and reads often until then', async () => {
    const { connect, clock, hold, store } = setUp()
    const read = vi.fn(store.read)
    const [holder, other] = [connect({ pollMs: 60_000 }), connect({ read, pollMs: 60_000 })]
    const ticket = replicaRowKey('turns/1')
    await hold(holder, ticket)
    await keysOf(other)
    await clock.advance(20_000)
    expect([await keysOf(other), read.mock.calls.length > 40]).toEqual([[ticket], true])
    void holder.close()
    await clock.advance(13_000)
    expect(await keysOf(connect())).toEqual([])
  })

  it.each(['read', 'append'] as const)('is not on time while %s fails', async (method) => {
    const { connect, store, clock, hold } = setUp()
    const methods = { read: vi.fn(store.read), append: vi.fn(store.append) }
    const client = connect({ ...methods, pollMs: 5000 })
    await hold(client, '/present')
    methods[method].mockRejectedValue(new Error('down'))
    await clock.advance(8500)
    expect(client.polling?.isOnTime()).toBe(false)
  })
})

it('a large record in a store is followed by an empty one, so that polls stay small', async () => {
  const { connect, clock, written } = setUp()
  const [writer] = [connect(), connect()]
  await writer.txn({ compare: [], success: [{ kind: 'put', key: '/large', value: new Uint8Array(50_000) }] }, call)
  await clock.advance(3000)
  expect(written.map(({ length }) => length > 100)).toEqual([true, false])
})

describe('a store whose trim fails', () => {
  it('shows the reason in each process, until a later attempt succeeds', async () => {
    const { connect, store, clock, bytes } = setUp()
    const trim = vi.fn<Required<Store>['trim']>().mockRejectedValue(new Error('permission denied'))
    const clients = [connect({ trim }), connect({ trim })] as const
    const [first] = clients
    await put(first, '/quince')
    const { revision } = await first.txn({ compare: [], success: [{ kind: 'delete', key: '/q', end: '/r' }] }, call)
    await expect(first.compact(revision, call)).rejects.toThrow('permission denied')
    const failures = () => clients.map((client) => client.compactionFailure?.())
    await clock.advance(17_000)
    expect(failures()).toEqual(clients.map(() => 'store.trim has failed (permission denied)'))
    trim.mockImplementation(store.trim)
    await clock.advance(17_000)
    expect([failures(), bytes().includes('/quince')]).toEqual([[null, null], false])
  })
})
