import { readSqlPrefix, type StoreOptions } from './store-options.ts'

export type SqlDialect = 'mysql' | 'postgres' | 'sqlite'

/** Release 0.6.0 had these tables in its manual, so they must not change. */
const TABLES: Readonly<Record<SqlDialect, readonly string[]>> = {
  postgres: [
    'block_names (name text PRIMARY KEY, next bigint NOT NULL)',
    'block_records (name text, index bigint, record bytea NOT NULL, PRIMARY KEY (name, index))',
  ],
  mysql: [
    'block_records (name VARBINARY(100), at BIGINT, record LONGBLOB NOT NULL, PRIMARY KEY (name, at)) ENGINE = InnoDB',
  ],
  sqlite: ['block_records (name TEXT, at INTEGER, record BLOB NOT NULL, PRIMARY KEY (name, at))'],
}

/**
 * Returns the statements that create the tables of a store, for your migrations.
 *
 * @example
 * ```ts
 * import { storeTables } from 'leastwise/stores'
 *
 * for (const statement of storeTables('postgres', { prefix: 'shop_' })) console.log(`${statement};`)
 * ```
 */
export function storeTables(
  dialect: 'mysql' | 'postgres' | 'sqlite',
  options: Pick<StoreOptions, 'prefix'> = {},
): readonly string[] {
  if (!Object.hasOwn(TABLES, dialect)) throw new TypeError("storeTables: give 'postgres', 'mysql' or 'sqlite'")
  const prefix = readSqlPrefix('storeTables', options)
  return TABLES[dialect].map((table) => `CREATE TABLE IF NOT EXISTS ${prefix}${table}`)
}
