import type { SqlDialect } from '../store-tables.ts'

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
  /** Returns a row if the connection does not commit each statement. */
  readonly findManualCommit?: Statement
  /** Each row has the index, and then the record as bytes or in `encoding`. */
  readonly read: (name: string, from: number) => Statement
  readonly encoding?: 'base64'
  /** Runs before the first append of a name. */
  readonly register?: (name: string) => Statement
  /** The record is stored if the statement returns or writes a row. */
  readonly append: (name: string, index: number, record: Buffer) => Statement
  readonly trim: (name: string, before: number) => Statement
}

const query = (sql: string, ...values: Statement['values']): Statement => ({ sql, values, returnsRows: true })
const change = (sql: string, ...values: Statement['values']): Statement => ({ sql, values, returnsRows: false })

function forPostgres(records: string, names: string): Statements {
  // The row in `names` makes appends take turns. With `max(index)`, a slow append could take a trimmed index.
  const append = [
    `WITH won AS (UPDATE ${names} SET next = next + 1 WHERE name = ? AND next = ? RETURNING name, next),`,
    `added AS (INSERT INTO ${records} (name, index, record) SELECT name, next - 1, CAST(? AS bytea) FROM won)`,
    'SELECT name FROM won',
  ].join(' ')
  // The host may have its own parser for `bytea`. Base64 is also shorter than the usual hex.
  const columns = "index AS at, encode(record, 'base64') AS record"
  return {
    probe: query(`SELECT record, next FROM ${records}, ${names} WHERE 1 = 0`),
    // Two concurrent statements `CREATE TABLE IF NOT EXISTS` can fail.
    create: (tables) =>
      change(`DO 'BEGIN PERFORM pg_advisory_xact_lock(hashtext(''block_records'')); ${tables.join('; ')}; END'`),
    read: (name, from) =>
      query(`SELECT ${columns} FROM ${records} WHERE name = ? AND index >= ? ORDER BY index`, name, from),
    encoding: 'base64',
    register: (name) => change(`INSERT INTO ${names} (name, next) VALUES (?, 0) ON CONFLICT DO NOTHING`, name),
    append: (name, index, record) => query(append, name, index, record),
    trim: (name, before) => change(`DELETE FROM ${records} WHERE name = ? AND index < ?`, name, before),
  }
}

/** The statements that MySQL and SQLite share. */
const forOneTable = (records: string): Omit<Statements, 'append'> => ({
  probe: query(`SELECT record FROM ${records} WHERE 1 = 0`),
  create: (tables) => change(tables.join('; ')),
  read: (name, from) => query(`SELECT at, record FROM ${records} WHERE name = ? AND at >= ? ORDER BY at`, name, from),
  trim: (name, before) => change(`DELETE FROM ${records} WHERE name = ? AND at >= 0 AND at < ?`, name, before),
})

function forMysql(records: string): Statements {
  const insert = `INSERT INTO ${records} (record, name, at)`
  // The row at -1 stays, so that nobody can use index 0 again. A later append locks the row before it against `trim`.
  const first = `${insert} VALUES ('', ?, -1), (?, ?, 0)`
  const next = `${insert} SELECT ?, name, at + 1 FROM ${records} WHERE name = ? AND at = ? LOCK IN SHARE MODE`
  return {
    ...forOneTable(records),
    findManualCommit: query('SELECT 1 AS found FROM DUAL WHERE @@autocommit = 0'),
    append: (name, index, record) =>
      index === 0 ? change(first, name, record, name) : change(next, record, name, index - 1),
  }
}

function forSqlite(records: string): Statements {
  // SQLite runs one write at a time, so `max(at)` is safe. Sequelize would drop the rows of a plain `INSERT INTO`.
  const append = [
    `INSERT OR ABORT INTO ${records} (name, at, record) SELECT ?, next, ?`,
    `FROM (SELECT coalesce(max(at) + 1, 0) AS next FROM ${records} WHERE name = ?) WHERE next = ? RETURNING at`,
  ].join(' ')
  return { ...forOneTable(records), append: (name, index, record) => query(append, name, record, name, index) }
}

export const statementsFor = (dialect: SqlDialect, prefix: string): Statements =>
  ({ postgres: forPostgres, mysql: forMysql, sqlite: forSqlite })[dialect](
    `${prefix}block_records`,
    `${prefix}block_names`,
  )
