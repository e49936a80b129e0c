import { EventEmitter } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it, vi } from 'vitest'
import {
  mongoStore,
  mysqlStore,
  postgresStore,
  redisStore,
  sqliteStore,
} from '../../../../packages/base/src/node/stores/ready-stores.ts'
import { collectWarnings } from '../../../support/warnings.ts'

const record = Uint8Array.of(1)
type Level = 'linearizable' | 'local' | 'majority'

/** A MongoDB that shows another head for each read concern. */
function mockMongo(hello: object) {
  let heads: Partial<Record<Level, number>> = {}
  const levels: Level[] = []
  const findOne = (_filter: object, options?: { readonly readConcern: { readonly level: Level } }) => {
    const level = options?.readConcern.level ?? 'majority'
    levels.push(level)
    const index = heads[level]
    return index === undefined ? null : { first: index, index, record }
  }
  const flush = vi.fn(async () => await Promise.resolve({}))
  const db = { collection: () => ({ findOne, updateOne: flush }), command: () => hello }
  const store = mongoStore(db)
  /** Returns the index of the head, and the read concerns that were used. */
  const read = async (shown: typeof heads): Promise<unknown[]> => {
    heads = shown
    const [head] = await store.read('ca', 0)
    await nextTurn()
    return [head?.index, ...levels.splice(0)]
  }
  return { read, flush }
}

describe('mongoStore on a replica set', () => {
  it('confirms a head once, without a write', async () => {
    const { read, flush } = mockMongo({ setName: 'shop' })
    await read({ local: 1, majority: 1 })
    expect(await read({ local: 2, majority: 2 })).toEqual([2, 'local', 'majority'])
    expect(await read({ local: 2, majority: 1 })).toEqual([2, 'local'])
    expect(flush).not.toHaveBeenCalled()
  })

  it('shows an acknowledged record that the majority read of a new primary hides', async () => {
    const { read } = mockMongo({ setName: 'shop' })
    expect(await read({ local: 2, majority: 1, linearizable: 2 })).toEqual([2, 'local', 'majority', 'linearizable'])
  })

  it('never shows a record that a failover undoes', async () => {
    const { read } = mockMongo({ setName: 'shop' })
    const heads = { local: 2, majority: 1, linearizable: 1 }
    expect([(await read(heads))[0], (await read(heads))[0]]).toEqual([1, 1])
  })
})

describe('mongoStore on a single server', () => {
  it.each([{}, { local: 1, majority: 1 }])(
    'flushes when the head has moved, and not at the first read: %j',
    async (first) => {
      const { read, flush } = mockMongo({})
      await read(first)
      await read(first)
      expect(flush).not.toHaveBeenCalled()
      await read({ local: 2, majority: 2 })
      await read({ local: 2, majority: 2 })
      expect(flush).toHaveBeenCalledOnce()
    },
  )

  it('fails each read whose flush fails, unless the user may only read', async () => {
    const { read, flush } = mockMongo({})
    await read({ local: 1, majority: 1 })
    const moved = { local: 2, majority: 2 }
    flush.mockRejectedValue(Object.assign(new Error('shutdown in progress'), { code: 91 }))
    await expect(read(moved)).rejects.toThrow('shutdown')
    await expect(read(moved)).rejects.toThrow('shutdown')
    flush.mockRejectedValue(Object.assign(new Error('not authorized'), { code: 13 }))
    expect((await read(moved))[0]).toBe(2)
  })
})

it('redisStore does not report a lost race for an append that ioredis may have sent twice', async () => {
  const client = { stream: {}, sendCommand: () => 0, call: vi.fn(() => 0) }
  const store = redisStore(client)
  expect(await store.append('a', 1, record)).toBe(false)
  const results = [0, 1, 0]
  client.call.mockImplementation(() => {
    client.stream = {}
    return results.shift()!
  })
  // With `lazyConnect`, the first command opens the connection.
  Reflect.deleteProperty(client, 'stream')
  expect([await store.append('a', 1, record), await store.append('a', 1, record)]).toEqual([false, true])
  await expect(store.append('a', 2, record)).rejects.toThrow('may be stored')
})

it.each([
  ['a list', ['localhost:6379']],
  ['null', null],
  ['a function without a result', () => undefined],
  ['a function that throws', () => JSON.parse('') as unknown],
  ['a function that rejects', async () => await Promise.reject(new Error('no cluster'))],
  ['an asynchronous function', async () => await Promise.resolve([])],
])('redisStore appends with a client whose member nodes is %s', async (_, nodes) => {
  const client = { nodes, sendCommand: () => 0, call: vi.fn(() => 0).mockReturnValueOnce(1) }
  const store = redisStore(client)
  expect([await store.append('a', 1, record), await store.append('a', 1, record)]).toEqual([true, false])
})

it.each([
  ['client-error', 'MASTER', expect.stringContaining('may be stored')],
  ['topology-change', 'MASTER_CHANGE', expect.stringContaining('may be stored')],
  ['client-error', 'REPLICA', false],
  ['topology-change', 'SENTINE_LIST_CHANGE', false],
])('redisStore judges a refusal after the event %s %s of a sentinel', async (event, type, expected) => {
  const sentinel = Object.assign(new EventEmitter(), {
    getMasterNode: () => ({}),
    sendCommand: () => '',
    eval: vi.fn(() => 0),
  })
  const store = redisStore(sentinel)
  sentinel.eval.mockImplementationOnce(() => {
    sentinel.emit(event, { type })
    return 0
  })
  expect(await store.append('a', 1, record).catch(String)).toEqual(expected)
  expect(await store.append('a', 1, record)).toBe(false)
  expect(sentinel.listenerCount(event)).toBe(1)
})

it.each([
  ['had a connection', { stream: {} }],
  ['has made its first connection for it', {}],
])('redisStore distrusts a refusal if ioredis.Cluster has replaced a server that %s', async (_, server) => {
  const servers: object[] = [{ stream: {} }, server]
  const cluster = { nodes: () => [...servers], sendCommand: () => 0, call: vi.fn(() => 0) }
  const store = redisStore(cluster)
  expect(await store.append('a', 1, record)).toBe(false)
  cluster.call.mockImplementationOnce(() => {
    servers[1] = { stream: {} }
    return 0
  })
  await expect(store.append('a', 1, record)).rejects.toThrow('may be stored')
})

describe('a refusal of an append through Sequelize', () => {
  interface Retry {
    readonly max?: number
    readonly report: (message: string, state: { readonly $current: number }) => void
  }
  /** Returns a Sequelize that sends each append `attempts` times, and then gets a refusal. */
  function refusingSequelize(attempts: number, options: object = {}) {
    const retries: Retry[] = []
    const query = (sql: string, { retry, type }: { readonly retry: Retry; readonly type: string }): unknown => {
      if (!sql.includes('INSERT')) return []
      retries.push(retry)
      for (let $current = 1; $current <= attempts; $current += 1) retry.report('trying', { $current })
      return type === 'SELECT' ? [] : 0
    }
    return { handle: { query, authenticate: () => undefined, options } as never, retries }
  }

  it.each([
    ['postgresStore', 1, false],
    ['postgresStore', 2, expect.stringContaining('may be stored')],
    ['mysqlStore', 2, expect.stringContaining('may be stored')],
    ['sqliteStore', 2, false],
  ] as const)('is judged by %s after %i attempts', async (name, attempts, expected) => {
    const open = { postgresStore, mysqlStore, sqliteStore }[name]
    const store = open(refusingSequelize(attempts).handle, { createTables: false })
    expect(await store.append('a', 1, record).catch(String)).toEqual(expected)
  })

  it.each([
    [1, false],
    [2, expect.stringContaining('may be stored')],
  ])('is judged by mysqlStore after a duplicate key at attempt %i', async ($current, expected) => {
    const query = (sql: string, { retry }: { readonly retry: Retry }): unknown[] => {
      if (!sql.includes('INSERT')) return []
      retry.report('trying', { $current })
      throw Object.assign(new Error('Duplicate entry'), { code: 'ER_DUP_ENTRY' })
    }
    const store = mysqlStore({ query, authenticate: () => undefined } as never, { createTables: false })
    expect(await store.append('a', 1, record).catch(String)).toEqual(expected)
  })

  it("keeps the application's settings for retries", async () => {
    const report = vi.fn()
    const { handle, retries } = refusingSequelize(1, { retry: { max: 2, report }, query: { retry: { max: 7 } } })
    await postgresStore(handle, { createTables: false }).append('a', 1, record)
    expect(retries).toMatchObject([{ max: 7 }])
    expect(report).toHaveBeenCalledExactlyOnceWith('trying', { $current: 1 })
  })
})

it.each([
  ['master', []],
  ['slave', expect.stringContaining('read-only replica')],
])(
  'redisStore asks the server of its scripts for the role, if a sentinel reads from replicas: %s',
  async (role, expected) => {
    collectWarnings()
    const sentinel = {
      getMasterNode: () => ({}),
      info: () => 'role:slave',
      sendCommand: (isReadonly: boolean) => (isReadonly ? 'role:slave' : `role:${role}`),
      eval: vi.fn().mockReturnValueOnce(1).mockReturnValue([]),
    }
    const store = redisStore(sentinel)
    await store.append('a', 0, record)
    expect(await store.read('a', 0).catch(String)).toEqual(expected)
  },
)

describe('redisStore on a cluster of `redis` that has failed over', () => {
  const READONLY = "READONLY You can't write against a read only replica."

  /** Its scripts fail with `reason` until a plain write has redirected it. */
  function mockCluster(reason: string) {
    collectWarnings()
    let knowsPrimary = false
    const cluster = {
      masters: [],
      sendCommand: () => expect.unreachable(),
      eval: vi.fn((_script: string, _options: object): number => {
        if (!knowsPrimary) throw new Error(reason)
        return 1
      }),
      zRemRangeByScore: vi.fn(() => {
        knowsPrimary = true
      }),
    }
    return cluster
  }

  it.each([READONLY, 'ERR Script attempted to access a non local key in a cluster node'])(
    'finds the primary with a write that removes nothing, and repeats the same append after: %s',
    async (reason) => {
      const cluster = mockCluster(reason)
      expect(await redisStore(cluster, { prefix: 'shop_' }).append('ca', 0, record)).toBe(true)
      expect(cluster.zRemRangeByScore.mock.calls).toEqual([['shop_block_records:ca', '-inf', '(0']])
      const [first] = cluster.eval.mock.calls
      expect(cluster.eval.mock.calls).toEqual([first, first])
    },
  )

  it('repeats a trim too', async () => {
    const cluster = mockCluster(READONLY)
    await redisStore(cluster).trim('ca', 3)
    expect(cluster.eval).toHaveBeenCalledTimes(2)
  })

  it('repeats a script only once', async () => {
    const cluster = mockCluster(READONLY)
    cluster.zRemRangeByScore.mockImplementation(() => undefined)
    await expect(redisStore(cluster).append('ca', 0, record)).rejects.toThrow('READONLY')
    expect(cluster.eval).toHaveBeenCalledTimes(2)
  })

  it('does not repeat a script that may have written', async () => {
    const cluster = mockCluster('Socket closed unexpectedly')
    await expect(redisStore(cluster).append('ca', 0, record)).rejects.toThrow('Socket closed')
    expect(cluster.eval).toHaveBeenCalledOnce()
  })

  it('sends no plain write to a server outside a cluster', async () => {
    const { masters: _masters, ...client } = mockCluster(READONLY)
    await expect(redisStore(client).append('ca', 0, record)).rejects.toThrow('READONLY')
    expect(client.zRemRangeByScore).not.toHaveBeenCalled()
  })
})
