import { checkArgument, refuseUndefinedOptions, validateOptions } from '@leastwise/contract'
import type { RollbackAnchor } from '@leastwise/raftlog/contract/rollback-anchor.ts'
import { isOneConnection } from '@leastwise/storage/stores/databases/database-handles.ts'
import type { ReplicaLog } from '../../settings/replica-log.ts'
import type { PostgresPool } from './sql/pools.ts'
import { createPostgresClient } from './sql/postgres-client.ts'

/** Options of {@link postgresLog}. Give either `connectionString` or `pool`. */
export interface PostgresLogOptions {
  /**
   * `postgres://USER:PASSWORD@HOST/DATABASE`, as the package `pg` reads it. A replica opens up to four connections. A
   * function is called for each new connection, so that the password can change while the replica runs. The
   * function may return a promise, and has 10 seconds.
   */
  readonly connectionString?: string | (() => Promise<string> | string)
  /**
   * A `Pool` of the package `pg`. A replica takes up to four of its connections at a time. The pool stays open when the
   * manager closes. Keep one connection of the pool free, or the replica's leases expire.
   */
  readonly pool?: PostgresPool
  /**
   * The schema of the tables, in exact case and without quotes. The schema is created if it is missing. By default the
   * replica uses the first schema of the search path that holds a cluster, or else the first schema of the path.
   */
  readonly schema?: string
  /**
   * The id of the cluster that the database must hold. With this option, an empty database is refused, and no new
   * cluster is created in it.
   */
  readonly clusterId?: string
  /**
   * One rollback anchor for all replicas, such as `remoteAnchor(…)` from `leastwise/raftlog`. The anchor must be stored
   * outside the database. The anchor records the log's position at each start, and before a change that revokes a right
   * is acknowledged. An older database is then refused.
   */
  readonly anchor?: RollbackAnchor
  /**
   * Accepts a database that was rolled back, although the later changes are lost. The error message gives the number to
   * pass.
   */
  readonly acceptRollback?: number
}

/** PostgreSQL would cut a longer name short. */
export const isSchemaName = (name: string): boolean =>
  name !== '' && !name.includes('\0') && Buffer.byteLength(name) <= 63

/**
 * Keeps all state of a manager in PostgreSQL, encrypted under `unlockKey`. All processes that open this database are
 * replicas of one manager: they have the same id, key and certificate. The first process creates the tables and founds
 * the cluster. Each schema can hold one cluster. The log also works through PgBouncer in transaction mode, and at every
 * isolation level. Failures of the database have the codes `ETCD_UNREACHABLE`, `ETCD_UNTRUSTED`, `ETCD_REFUSED`,
 * `ETCD_FULL` and `APPEND_UNKNOWN`. A running replica outlasts all of them.
 *
 * With this log, `openManager` needs no `directory`. If you pass a directory, it holds only the socket for
 * `leastwise --data`.
 *
 * @throws TypeError for an option that does not exist, or is `undefined`, and for a single connection as `pool`.
 *
 * @example
 * ```js
 * import { openManager } from 'leastwise'
 * import { postgresLog } from 'leastwise/postgres'
 *
 * const log = postgresLog({ connectionString: process.env.DATABASE_URL })
 * const manager = await openManager({ log, unlockKey: process.env.UNLOCK_KEY, listen: '10.0.0.1:4242' })
 * console.log('replica of', manager.clusterId)
 * await manager.close()
 * ```
 */
export function postgresLog(options: PostgresLogOptions): ReplicaLog {
  const isFunction = typeof Reflect.get(Object(options) as object, 'connectionString') === 'function'
  const { connectionString, pool, schema, clusterId, anchor, acceptRollback } = validateOptions(
    'postgresLog',
    options,
    {
      acceptRollback: 'a whole number from 1 up?',
      anchor: 'an object?',
      clusterId: 'an id?',
      connectionString: isFunction ? 'a function?' : 'a string?',
      pool: 'an object?',
      schema: 'a string?',
    },
  )
  refuseUndefinedOptions('postgresLog', options)
  const target = connectionString ?? pool
  // With an empty string, `pg` would connect to a default database.
  if (target === undefined || target === '' || (connectionString !== undefined && pool !== undefined))
    throw new TypeError('postgresLog: give either a connectionString or a pool')
  if (pool !== undefined) checkArgument('postgresLog', 'pool.query', pool.query, 'a function')
  if (anchor !== undefined) checkArgument('postgresLog', 'anchor.advance', anchor.advance, 'a function')
  if (schema !== undefined && !isSchemaName(schema))
    throw new TypeError('postgresLog: schema must be a name of 1 to 63 bytes')
  if (isOneConnection(pool))
    throw new TypeError(
      'postgresLog: a single connection or a transaction is not safe, because your rollback would undo a stored change; give a Pool',
    )
  const location = { schema: schema ?? null }
  return {
    kind: 'replicas',
    connect: (given) => createPostgresClient(target, { ...given, location }),
    clusterId: clusterId ?? null,
    rollbackAnchor: anchor ?? null,
    acceptRollback: acceptRollback ?? null,
  }
}
