// The options of the ready-made stores, and their checks.

import { type Rule, readOptions } from '@leastwise/base/arguments/read-options.ts'
import { BOOLEAN, optional, POSITIVE_WHOLE_NUMBER, textRule } from '@leastwise/base/arguments/rules.ts'
import type { Store } from '../store.ts'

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

const prefixRule = (characters: string, pattern: RegExp): Rule =>
  optional(
    textRule(
      `at most ${MAX_PREFIX_CHARS} ${characters}`,
      (prefix) => prefix.length <= MAX_PREFIX_CHARS && pattern.test(prefix),
    ),
  )

/** Returns the checked options of a store in MongoDB or Redis. */
export function readStoreOptions(call: string, given: StoreOptions): StoreOptions {
  return readOptions(call, given, {
    prefix: prefixRule('letters, digits or _ . : -', /^[\w.:-]*$/),
    pollMs: optional(POSITIVE_WHOLE_NUMBER),
  })
}

/** Returns the checked options of a store in an SQL database. The prefix becomes part of each statement. */
export function readSqlStoreOptions(call: string, given: SqlStoreOptions): SqlStoreOptions {
  return readOptions(call, given, {
    prefix: prefixRule(
      'lower-case letters, digits or underscores, such as shop_',
      /^([a-z_][a-z0-9_]*\.)?([a-z_][a-z0-9_]*)?$/,
    ),
    pollMs: optional(POSITIVE_WHOLE_NUMBER),
    createTables: optional(BOOLEAN),
  })
}
