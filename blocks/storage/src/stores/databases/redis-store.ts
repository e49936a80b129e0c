// The ready-made store for Redis and Valkey. Each call is one Lua script, which runs atomically on the primary.

import { randomBytes } from 'node:crypto'
import type { StoredRecord } from '../store.ts'
import { hasReason, reasonOf } from './database-errors.ts'
import type { RedisHandle } from './database-handles.ts'
import { type Findings, IS_REPLICA, withServerChecks } from './server-checks.ts'
import type { ReadyStore } from './store-options.ts'

// The table defines how a record is stored. Each name, such as `ca`, has one sorted set.

// Specification: records in Redis
// - Redis: the member `INDEX ID BASE64` of the sorted set `block_records:NAME`, with the index as its score. `ID` is
//   random for each append

/**
 * Adds the member `ARGV[2]` if the index `ARGV[1]` is the next one, and then returns 1. `ioredis` sends a command again
 * if its answer was lost, so a member that is there already also counts as stored.
 */
const APPEND = `if redis.call('ZSCORE', KEYS[1], ARGV[2]) then return 1 end
local last = redis.call('ZRANGE', KEYS[1], -1, -1, 'WITHSCORES')[2] or -1
if tonumber(last) + 1 ~= tonumber(ARGV[1]) then return 0 end
return redis.call('ZADD', KEYS[1], ARGV[1], ARGV[2])`

/** A client of a cluster may send a plain read to a replica. It sends a script to the primary. */
const READ = "return redis.call('ZRANGEBYSCORE', KEYS[1], ARGV[1], '+inf')"
const TRIM = "return redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', '(' .. ARGV[1])"

function parseMember(member: unknown): StoredRecord {
  const [index, , record = ''] = String(member).split(' ')
  return { index: Number(index), record: Buffer.from(record, 'base64') }
}

interface Client extends RedisHandle {
  /** Only `ioredis` has it. */
  readonly call?: (...words: readonly string[]) => unknown
  readonly eval?: (script: string, options: object) => unknown
  readonly info?: () => unknown
  /** `ioredis` has `config`, and `redis` has `configGet`. */
  readonly config?: (...words: readonly string[]) => unknown
  readonly configGet?: (pattern: string) => unknown
  /** A cluster of `redis` has a client for each server. */
  readonly masters?: readonly unknown[]
  readonly nodeClient?: (master: unknown) => Client | Promise<Client>
  /** Only a sentinel of `redis` has it. */
  readonly getMasterNode?: unknown
  readonly zRemRangeByScore?: (key: string, min: string, max: string) => unknown
}

function runScript(client: Client, script: string, key: string, values: readonly string[]): unknown {
  // The command is in lower case, because `ioredis` finds the keys for its option `keyPrefix` by the command's name.
  const words = ['eval', script, '1', key, ...values]
  if (client.call !== undefined) return client.call(...words)
  // In `redis`, `sendCommand` ignores `keyPrefix`, and takes other arguments for a cluster.
  if (client.eval !== undefined) return client.eval(script, { keys: [key], arguments: values })
  return client.sendCommand(words as never)
}

/** How a replica in a cluster refuses the write of a script. The words depend on the server's version. */
const WRITE_AT_REPLICA = /READONLY|non local key/

/**
 * With `useReplicas`, a cluster of `redis` can keep sending scripts to a former primary. That server refuses their
 * writes, and redirects only a plain write. So the client learns of the new primary from a plain write that removes
 * nothing. The script can then run again, because it has written nothing.
 */
async function runOnPrimary(client: Client, script: string, key: string, values: readonly string[]): Promise<unknown> {
  try {
    return await runScript(client, script, key, values)
  } catch (error) {
    const isCluster = client.masters !== undefined
    if (!isCluster || !hasReason(error, WRITE_AT_REPLICA)) throw error
    // No record has a negative index.
    await client.zRemRangeByScore?.(key, '-inf', '(0')
    return await runScript(client, script, key, values)
  }
}

interface Sentinel {
  readonly sendCommand: (isReadonly: boolean, words: readonly string[]) => unknown
}

/** A sentinel of `redis` may send a question to a replica, although it sends each script to the primary. */
function askPrimary(client: Client, words: readonly string[], askOtherClient: () => unknown): unknown {
  if (client.getMasterNode === undefined) return askOtherClient()
  return (client as unknown as Sentinel).sendCommand(false, words)
}

/** It matches `appendonly`, and the settings for fsync. */
const AOF_SETTINGS = '*append*'

/** Returns the lines of `INFO` and of the settings of the append-only file. A hosted server may refuse each command. */
async function describeServer(client: Client): Promise<string> {
  const readInfo = async (): Promise<string> => String(await askPrimary(client, ['INFO'], () => client.info?.()))
  const readSettings = async (): Promise<string> => {
    const getConfig = (): unknown => client.configGet?.(AOF_SETTINGS) ?? client.config?.('get', AOF_SETTINGS)
    const found = (await askPrimary(client, ['CONFIG', 'GET', AOF_SETTINGS], getConfig)) as object
    // The client gives a list, a map or an object. Each becomes `NAME:VALUE:NAME:VALUE`.
    const entries = Symbol.iterator in found ? [...(found as Iterable<unknown>)] : Object.entries(found)
    return entries.flat().join(':')
  }
  const texts = await Promise.all([readInfo().catch(() => ''), readSettings().catch(() => '')])
  return texts.join('\n')
}

const TURN_ON_AOF = 'run CONFIG SET with appendonly yes and appendfsync always, and only then change redis.conf'

/** Finds the settings that `withServerChecks` refuses or warns of. */
async function inspectRedis(client: Client): Promise<Findings> {
  // In a cluster of `redis`, each primary is asked through its own client.
  const servers = client.masters?.map(async (master) => (await client.nodeClient?.(master)) ?? client) ?? [client]
  const descriptions = await Promise.all(servers.map(async (server) => await describeServer(await server)))
  const text = descriptions.join('\n')
  const remedies = [
    [
      /^aof_enabled:0|^maxmemory_policy:allkeys|appendfsync:(?:everysec|no)\b/m,
      'run CONFIG SET with appendonly yes, appendfsync always and maxmemory-policy noeviction, and only then change redis.conf, because a restart that turns appendonly on loses all data',
    ],
    [/no-appendfsync-on-rewrite:yes/, 'run CONFIG SET no-appendfsync-on-rewrite no, and change redis.conf'],
  ] as const
  const unsafe = remedies.filter(([setting]) => setting.test(text)).map(([, remedy]) => remedy)
  // In a cluster, any server may have responded. The scripts go to a primary.
  const readsFromReplica = /^role:slave/m.test(text) && !/^cluster_enabled:1/m.test(text)
  // `INFO` does not count here. A hosted server that hides `CONFIG` may keep its data in another way.
  const volatile = /\bappendonly:no\b/.test(text) ? TURN_ON_AOF : undefined
  return { unsafe, volatile, hiding: readsFromReplica ? IS_REPLICA : undefined }
}

/** Asks with two commands, because an ACL can forbid `INFO`, and an old server lacks `HELLO`. */
async function askForRole(client: Client): Promise<'primary' | 'replica' | 'unknown'> {
  // The client of a cluster sends each script to a primary.
  if (client.masters !== undefined) return 'primary'
  const sayHello = async (): Promise<string> =>
    JSON.stringify(await (client.call?.('hello') ?? client.sendCommand(['HELLO'] as never)))
  const responses = await Promise.all([describeServer(client), sayHello().catch(() => '')])
  const text = responses.join('\n')
  const isCluster = /\bmode\W+cluster|^cluster_enabled:1/m.test(text)
  if (isCluster || /\brole\W+master/.test(text)) return 'primary'
  return /\brole\W+(?:slave|replica)/.test(text) ? 'replica' : 'unknown'
}

/**
 * Rewords the error MISCONF, which says that the server cannot write to its disk.
 *
 * With the code `DISK_FULL`, a CA goes on answering from the state that it has read. That is safe with a primary, which
 * still has all evictions. A stale replica of Valkey gives MISCONF too, and may lack an eviction. So it must never get
 * that code.
 */
async function explainMisconf(client: Client, error: unknown): Promise<unknown> {
  if (!hasReason(error, /MISCONF/)) return error
  const role = await askForRole(client)
  if (role === 'primary')
    return Object.assign(new Error(`the primary cannot persist: ${reasonOf(error).message}`), { code: 'DISK_FULL' })
  if (role === 'replica') return new Error(IS_REPLICA)
  return error
}

export function openRedisStore(handle: RedisHandle, prefix: string): ReadyStore {
  const client = handle as Client
  const run = async (script: string, name: string, ...values: readonly string[]): Promise<unknown> =>
    await runOnPrimary(client, script, `${prefix}block_records:${name}`, values)
  return withServerChecks('redisStore', async () => await inspectRedis(client), {
    read: async (name, from) => ((await run(READ, name, `${from}`)) as readonly unknown[]).map(parseMember),
    append: async (name, index, { buffer, byteOffset, length }) => {
      const id = randomBytes(9).toString('base64')
      const member = `${index} ${id} ${Buffer.from(buffer, byteOffset, length).toString('base64')}`
      const answer = await run(APPEND, name, `${index}`, member).catch(async (error: unknown) => {
        throw await explainMisconf(client, error)
      })
      return Number(answer) === 1
    },
    trim: async (name, before) => {
      await run(TRIM, name, `${before}`)
    },
  })
}
