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

/** A client of a cluster may send a plain read to a replica. It sends a script to the primary. */
const READ = "return redis.call('ZRANGEBYSCORE', KEYS[1], ARGV[1], '+inf')"
const TRIM = "return redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', '(' .. ARGV[1])"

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

interface Client extends RedisHandle {
  /** Only `ioredis` has it. */
  readonly call?: (...words: readonly string[]) => unknown
  readonly eval?: (script: string, options: object) => unknown
  readonly info?: () => unknown
  /** With `legacyMode`, version 4 of `redis` has its promises in `v4`. */
  readonly options?: { readonly legacyMode?: boolean }
  readonly v4: Client
}

function runScript(client: Client, script: string, key: string, values: readonly string[]): unknown {
  // The command is in lower case, because `ioredis` finds the keys for its option `keyPrefix` by the command's name.
  const words = ['eval', script, '1', key, ...values]
  if (client.call !== undefined) return client.call(...words)
  // In `redis`, `sendCommand` ignores `keyPrefix`, and takes other arguments for a cluster.
  if (client.eval !== undefined) return client.eval(script, { keys: [key], arguments: values })
  return client.sendCommand(words as never)
}

export function openRedisStore(handle: RedisHandle, prefix: string): ReadyStore {
  const given = handle as Client
  const client = given.options?.legacyMode === true ? given.v4 : given
  const run = async (script: string, name: string, ...values: readonly string[]): Promise<unknown> =>
    await runScript(client, script, `${prefix}block_records:${name}`, values)
  // A hosted server may refuse this command.
  Promise.resolve()
    .then(() => client.info?.())
    .then(warnIfUnsafe, () => undefined)
  return {
    read: async (name, from) => ((await run(READ, name, `${from}`)) as readonly unknown[]).map(parseMember),
    append: async (name, index, { buffer, byteOffset, length }) => {
      const id = randomBytes(9).toString('base64')
      const member = `${index} ${id} ${Buffer.from(buffer, byteOffset, length).toString('base64')}`
      return Number(await run(APPEND, name, `${index}`, member)) === 1
    },
    trim: async (name, before) => {
      await run(TRIM, name, `${before}`)
    },
  }
}
