import { randomBytes } from 'node:crypto'
import type { StoredRecord } from '../../blocks/store.ts'
import type { RedisHandle } from '../database-handles.ts'
import type { ReadyStore } from '../store-options.ts'

// Table (records in Redis):
// - Redis | the member `INDEX ID BASE64` of the sorted set `block_records:NAME`, with the index as its score. `ID` is
//   random for each append

/** `ioredis` sends a command again if its answer was lost. The same member then counts as stored. */
const APPEND = `if redis.call('ZSCORE', KEYS[1], ARGV[2]) then return 1 end
local last = redis.call('ZRANGE', KEYS[1], -1, -1, 'WITHSCORES')[2] or -1
if tonumber(last) + 1 ~= tonumber(ARGV[1]) then return 0 end
return redis.call('ZADD', KEYS[1], ARGV[1], ARGV[2])`

const UNSAFE_SETTINGS = /^(?:aof_enabled:0|maxmemory_policy:allkeys)/m

function warnIfUnsafe(info: unknown): void {
  if (UNSAFE_SETTINGS.test(String(info)))
    process.emitWarning(
      'redisStore: this server can lose records, and with them the eviction of a node; set appendonly yes, appendfsync always and maxmemory-policy noeviction',
      { code: 'LEASTWISE_STORE_NOT_DURABLE' },
    )
}

function parseMember(member: unknown): StoredRecord {
  const [index, , record = ''] = String(member).split(' ')
  return { index: Number(index), record: Buffer.from(record, 'base64') }
}

export function openRedisStore(handle: RedisHandle, prefix: string): ReadyStore {
  const client = handle as RedisHandle & { readonly call?: (...words: readonly string[]) => unknown }
  // Commands are in lower case, because `ioredis` finds the keys for its option `keyPrefix` by the command's name.
  const send = async (...words: readonly string[]): Promise<unknown> =>
    await (client.call === undefined ? client.sendCommand(words as never) : client.call(...words))
  const keyOf = (name: string): string => `${prefix}block_records:${name}`
  // A hosted server may refuse this command.
  send('info').then(warnIfUnsafe, () => undefined)
  return {
    read: async (name, from) =>
      ((await send('zrangebyscore', keyOf(name), `${from}`, '+inf')) as readonly unknown[]).map(parseMember),
    append: async (name, index, { buffer, byteOffset, length }) => {
      const id = randomBytes(9).toString('base64')
      const member = `${index} ${id} ${Buffer.from(buffer, byteOffset, length).toString('base64')}`
      return Number(await send('eval', APPEND, '1', keyOf(name), `${index}`, member)) === 1
    },
    trim: async (name, before) => {
      await send('zremrangebyscore', keyOf(name), '-inf', `(${before}`)
    },
  }
}
