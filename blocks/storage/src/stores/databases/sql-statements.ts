// The SQL with which a store reads, appends and trims its records, for PostgreSQL, MySQL and SQLite.

import { quotePrefix, type SqlDialect } from './store-tables.ts'

export interface Statement {
  /** It has a `?` for each value, and no other question mark. */
  readonly sql: string
  readonly values: readonly (Buffer | number | string)[]
  readonly returnsRows: boolean
}

export interface Statements {
  /** Fails if a table is missing. */
  readonly probe: Statement
  readonly create: (tables: readonly string[]) => Statement
  /** Creates the schema of the prefix, if `create` does not. */
  readonly createSchema?: Statement
  /** Returns a row if the connection does not commit each statement. */
  readonly findManualCommit?: Statement
  /** Returns a row if the server is read-only. It would still take the writes of a user with all privileges. */
  readonly findReadOnly?: Statement
  /** Returns a row if a statement waits for a lock on a table of the store, or on its rows. */
  readonly findLockWait?: Statement
  /** Each row has the index, and then the record as bytes or in `encoding`. */
  readonly read: (name: string, from: number) => Statement
  readonly encoding?: 'base64'
  /** Runs before the first append of a name. */
  readonly register?: (name: string) => Statement
  /** The record is stored if the statement returns or writes a row. */
  readonly append: (name: string, index: number, record: Buffer) => Statement
  readonly trim: (name: string, before: number) => Statement
  /**
   * The same writes with a setting that makes them durable. `ask` returns `allowed` if the database role may set it.
   */
  readonly durable?: { readonly ask: Statement; readonly writes: Writes }
}

export type Writes = Pick<Statements, 'append' | 'trim'>

export const query = (sql: string, ...values: Statement['values']): Statement => ({ sql, values, returnsRows: true })
const change = (sql: string, ...values: Statement['values']): Statement => ({ sql, values, returnsRows: false })

/** Splits a prefix into its schema, and the start of each table's name. */
export function splitPrefix(prefix: string): { readonly schema: string | null; readonly start: string } {
  const dot = prefix.indexOf('.')
  return { schema: dot < 0 ? null : prefix.slice(0, dot), start: prefix.slice(dot + 1) }
}

/**
 * A condition that is always true. It makes the commit wait for the disk. Whether a commit waits for a standby stays the
 * application's choice, because that wait has no end while the standby is down. The setting ends with the statement, so
 * a pooler may share the connection.
 */
const WITH_FLUSH = [
  " AND (SELECT CASE current_setting('synchronous_commit')",
  "WHEN 'off' THEN set_config('synchronous_commit', 'local', true) ELSE '' END) IS NOT NULL",
].join(' ')
const MAY_FLUSH = `SELECT CASE WHEN has_function_privilege('set_config(text, text, boolean)', 'EXECUTE')
  AND has_function_privilege('current_setting(text)', 'EXECUTE') THEN 'allowed' ELSE 'denied' END AS found`

/** @param settings - A further condition for each statement: `WITH_FLUSH`, or an empty text. */
function writesOfPostgres(records: string, names: string, settings: string): Writes {
  // The table `names` has the next index of each name. Its row lock makes appends take turns. With `max(index)` in its
  // place, a slow append could take a trimmed index.
  const append = [
    `WITH won AS (UPDATE ${names} SET next = next + 1 WHERE name = ? AND next = ?${settings} RETURNING name, next),`,
    `added AS (INSERT INTO ${records} (name, index, record) SELECT name, next - 1, decode(?, 'base64') FROM won)`,
    'SELECT name FROM won',
  ].join(' ')
  return {
    // The record travels in base64, because `pg-native` sends each parameter as text, and cuts it at the first zero.
    append: (name, index, record) => query(append, name, index, record.toString('base64')),
    trim: (name, before) => change(`DELETE FROM ${records} WHERE name = ? AND index < ?${settings}`, name, before),
  }
}

function forPostgres(records: string, names: string, schema: string | null): Statements {
  // `before` has the steps that precede the creation of the tables. They stand inside the string of `DO`, so each quote
  // is doubled. The first one takes a lock, because two concurrent statements `CREATE TABLE IF NOT EXISTS` can fail.
  const before = ["PERFORM pg_advisory_xact_lock(hashtext(''block_records''))"]
  // Even with `IF NOT EXISTS`, a role needs the right to create schemas. `pg_temp` is an alias, and has no row.
  if (schema !== null && schema !== 'pg_temp')
    before.push(
      `IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = ''${schema}'') THEN CREATE SCHEMA IF NOT EXISTS "${schema}"; END IF`,
    )
  // The last step returns early if both tables are found. They may be in a later schema of the search path, and new
  // tables in the first schema would hide them.
  before.push(
    `IF to_regclass(''${records}'') IS NOT NULL AND to_regclass(''${names}'') IS NOT NULL THEN RETURN; END IF`,
  )
  // The application may have its own parser for `bytea`. Base64 is also shorter than the usual hex.
  const columns = "index AS at, encode(record, 'base64') AS record"
  return {
    probe: query(`SELECT record, next FROM ${records}, ${names} WHERE 1 = 0`),
    create: (tables) => change(`DO 'BEGIN ${[...before, ...tables].join('; ')}; END'`),
    findLockWait: query(`SELECT 1 AS found FROM pg_locks WHERE NOT granted
      AND pid IN (SELECT pid FROM pg_locks WHERE relation IN (to_regclass('${records}'), to_regclass('${names}')))`),
    read: (name, from) =>
      query(`SELECT ${columns} FROM ${records} WHERE name = ? AND index >= ? ORDER BY index`, name, from),
    encoding: 'base64',
    register: (name) => change(`INSERT INTO ${names} (name, next) VALUES (?, 0) ON CONFLICT DO NOTHING`, name),
    ...writesOfPostgres(records, names, ''),
    durable: { ask: query(MAY_FLUSH), writes: writesOfPostgres(records, names, WITH_FLUSH) },
  }
}

/** The statements that MySQL and SQLite share. */
const forOneTable = (records: string, limit = ''): Omit<Statements, 'append'> => ({
  probe: query(`SELECT record FROM ${records} WHERE 1 = 0`),
  create: (tables) => change(tables.join('; ')),
  read: (name, from) =>
    query(`SELECT at, record FROM ${records} WHERE name = ? AND at >= ? ORDER BY at${limit}`, name, from),
  // `at >= 0` spares the row at -1, which MySQL has for each name.
  trim: (name, before) => change(`DELETE FROM ${records} WHERE name = ? AND at >= 0 AND at < ?`, name, before),
})

function forMysql(records: string): Statements {
  const insert = `INSERT INTO ${records} (record, name, at)`
  // The first append also inserts a row at -1. No trim deletes it, so a second append at index 0 always fails as a
  // duplicate. A later append needs the row before it, and locks that row against `trim`.
  const first = `${insert} VALUES ('', ?, -1), (?, ?, 0)`
  const next = `${insert} SELECT ?, name, at + 1 FROM ${records} WHERE name = ? AND at = ? LOCK IN SHARE MODE`
  const { schema } = splitPrefix(records)
  return {
    // The application's `sql_select_limit` shortens each query that has no limit of its own.
    ...forOneTable(records, ` LIMIT ${Number.MAX_SAFE_INTEGER}`),
    ...(schema === null ? {} : { createSchema: change(`CREATE DATABASE IF NOT EXISTS \`${schema}\``) }),
    findManualCommit: query('SELECT 1 AS found FROM DUAL WHERE @@autocommit = 0 LIMIT 1'),
    // With `FOR UPDATE`, a proxy sends this query to the server that gets the writes. It is a query of its own, because
    // a replica could evaluate the condition if it were a part of the insert.
    findReadOnly: query("SELECT 1 AS found FROM DUAL WHERE @@read_only NOT IN ('0', 'OFF') LIMIT 1 FOR UPDATE"),
    findLockWait: query(`SELECT 1 AS found FROM information_schema.processlist
      WHERE state LIKE 'Waiting for % lock' AND info LIKE '% ${records} %' LIMIT 1`),
    append: (name, index, record) =>
      index === 0 ? change(first, name, record, name) : change(next, record, name, index - 1),
  }
}

function forSqlite(records: string): Statements {
  // SQLite runs one write at a time, so `max(at)` is safe. `OR ABORT` is the default. It is written out because
  // Sequelize drops the returned rows of a statement that begins with `INSERT INTO`.
  const append = [
    `INSERT OR ABORT INTO ${records} (name, at, record) SELECT ?, next, ?`,
    `FROM (SELECT coalesce(max(at) + 1, 0) AS next FROM ${records} WHERE name = ?) WHERE next = ? RETURNING at`,
  ].join(' ')
  return { ...forOneTable(records), append: (name, index, record) => query(append, name, record, name, index) }
}

export function statementsFor(dialect: SqlDialect, prefix: string): Statements {
  const forDialect = { postgres: forPostgres, mysql: forMysql, sqlite: forSqlite }[dialect]
  const recordsTable = `${quotePrefix(dialect, prefix)}block_records`
  const namesTable = `${quotePrefix(dialect, prefix)}block_names`
  return forDialect(recordsTable, namesTable, splitPrefix(prefix).schema)
}
