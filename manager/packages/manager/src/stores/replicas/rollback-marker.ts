import { EtcdLogError, type KeyValueStore } from '@leastwise/raftlog-etcd'
import { type RowsByKey } from '../shared/read-rows.ts'
import { replicaRowKey } from './rows.ts'

// The key of the stop mark, which records that the database was rolled back. Only a running replica can notice a
// rollback. That replica writes the mark, so that a new replica does not accept the older log. The mark protects only
// against accidents, because a hostile database can delete it.

export const ROLLBACK_MARKER_ROW_KEY: string = replicaRowKey('claim/stopped')

/** Returns the number in the stop mark, or null if there is no stop mark. */
export function readRollbackMarker(rows: RowsByKey): number | null {
  const value = rows.get(ROLLBACK_MARKER_ROW_KEY)
  if (value === undefined) return null
  const text = Buffer.from(value).toString()
  return /^[1-9]\d{0,8}$/.test(text) ? Number(text) : 1
}

/**
 * Writes the stop mark. The operator must pass the mark's number to accept the rollback. The number is derived from the
 * current time, so it cannot be reused to accept a later rollback.
 */
export async function writeRollbackMarker(client: KeyValueStore, now: number, signal: AbortSignal): Promise<void> {
  const put = {
    kind: 'put',
    key: ROLLBACK_MARKER_ROW_KEY,
    value: Buffer.from(String((Math.floor(now / 1000) % 999_999_999) + 1)),
  } as const
  await client.txn(
    { compare: [{ key: ROLLBACK_MARKER_ROW_KEY, target: 'version', is: '=', value: 0n }], success: [put] },
    { signal },
  )
}

export async function removeRollbackMarker(client: KeyValueStore, signal: AbortSignal): Promise<void> {
  await client.txn({ compare: [], success: [{ kind: 'delete', key: ROLLBACK_MARKER_ROW_KEY }] }, { signal })
}

/**
 * Creates the error for a database that was rolled back.
 *
 * @param mark - The number in the stop mark, which the operator must pass to accept the rollback. Null if the number is
 * not known yet.
 * @param client - Tells where the operator passes the number.
 */
export function databaseRolledBackError(mark: number | null, client?: KeyValueStore): EtcdLogError {
  const place =
    client?.storeName === 'PostgreSQL'
      ? `postgresLog or by one start of leastwise manager --postgres --accept-rolled-back-log ${mark} --data DIR --listen HOST:PORT`
      : 'openManager'
  const acceptance =
    mark === null ? '' : `, or accept the loss, evictions included, with acceptRollback: ${mark} in ${place}`
  return new EtcdLogError(
    'LOG_ROLLED_BACK',
    `the database has lost changes that a replica had seen; restore its newest state${acceptance}`,
  )
}
