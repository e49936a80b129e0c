import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it, vi } from 'vitest'
import { mongoStore, redisStore } from '../../../../../blocks/storage/src/stores/databases/ready-stores.ts'
import { collectWarnings } from '../../../../support/warnings.ts'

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
