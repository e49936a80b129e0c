// The options of the ready-made stores, and their checks.

import { checkOptions, OPTION_TYPES } from '../../arguments/argument-checks.ts'
import type { Store } from './store.ts'

/**
 * A {@link Store} in your database, which always has `trim`. You do not close the store. Close your blocks and journals
 * first, and then your database.
 */
export type ReadyStore = Store & Required<Pick<Store, 'trim'>>

/** The options of each ready-made store. */
export interface StoreOptions {
  /**
   * Comes before the name of each table, collection or key, such as `shop_`. One prefix holds one cluster. In an SQL
   * database it may begin with a schema, such as `fleet.`. The store creates a missing schema in PostgreSQL and
   * MariaDB.
   */
  readonly prefix?: string
  /**
   * The pause between two reads of an idle manager, block or journal, in milliseconds. A longer pause saves queries. A
   * change of another process then arrives up to this much later.
   */
  readonly pollMs?: number
}

/** The options of a ready-made store in an SQL database. */
export interface SqlStoreOptions extends StoreOptions {
  /**
   * By default, the store creates missing tables. Set this to false if your migrations run the SQL of `storeTables`.
   */
  readonly createTables?: boolean
}

const MAX_PREFIX_CHARS = 40
const WANTED = { prefix: 'a string?', pollMs: 'a whole number from 1 up?' } as const

/** Checks the options of a store in MongoDB or Redis, and returns the prefix. */
export function readPrefix(call: string, options: StoreOptions): string {
  const { prefix = '' } = checkOptions(call, options, WANTED, OPTION_TYPES)
  if (prefix.length <= MAX_PREFIX_CHARS && /^[\w.:-]*$/.test(prefix)) return prefix
  throw new TypeError(`${call}: prefix is not valid; give at most ${MAX_PREFIX_CHARS} letters, digits or _ . : -`)
}

/** Checks the options of a store in an SQL database, and returns the prefix, which becomes part of each statement. */
export function readSqlPrefix(call: string, options: SqlStoreOptions): string {
  const types = { ...OPTION_TYPES, 'true or false': (value: unknown) => typeof value === 'boolean' }
  const { prefix = '' } = checkOptions(call, options, { ...WANTED, createTables: 'true or false?' }, types)
  if (prefix.length <= MAX_PREFIX_CHARS && /^([a-z_][a-z0-9_]*\.)?([a-z_][a-z0-9_]*)?$/.test(prefix)) return prefix
  throw new TypeError(
    `${call}: prefix is not valid; give at most ${MAX_PREFIX_CHARS} lower-case letters, digits or underscores, such as shop_`,
  )
}
