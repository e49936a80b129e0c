// The definitions of the tables of an SQL store. Applications have copied them into their migrations, so they must not
// change.

import { readSqlStoreOptions, type StoreOptions } from './store-options.ts'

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

/** PostgreSQL takes these words as the name of a schema only in quotes. */
const RESERVED_WORDS = `all analyse analyze and any array as asc asymmetric authorization binary both case cast check
  collate collation column concurrently constraint create cross current_catalog current_date current_role current_schema
  current_time current_timestamp current_user default deferrable desc distinct do else end except false fetch for foreign
  freeze from full grant group having ilike in initially inner intersect into is isnull join lateral leading left like
  limit localtime localtimestamp natural not notnull null offset on only or order outer overlaps placing primary
  references returning right select session_user similar some symmetric system_user table tablesample then to trailing
  true union unique user using variadic verbose when where window with`

/**
 * Returns the prefix as a statement needs it. Only a schema that is a reserved word of PostgreSQL gets quotes. Any
 * other schema stays without them, as in earlier migrations.
 */
export const quotePrefix = (dialect: SqlDialect, prefix: string): string =>
  prefix.replace(/^\w+(?=\.)/, (schema) =>
    dialect === 'postgres' && RESERVED_WORDS.split(/\s+/).includes(schema) ? `"${schema}"` : schema,
  )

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
  const { prefix = '' } = readSqlStoreOptions('storeTables', options)
  const quotedPrefix = quotePrefix(dialect, prefix)
  return TABLES[dialect].map((table) => `CREATE TABLE IF NOT EXISTS ${quotedPrefix}${table}`)
}
