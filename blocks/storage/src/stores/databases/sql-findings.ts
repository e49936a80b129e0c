// Asks an SQL server about its settings, and warns of those that could lose or hide records. It also explains the
// errors whose text does not name the cause, and asks PostgreSQL whether a write may make itself durable.
//
// A finding is `unsafe` if a crash can lose an acknowledged write, `volatile` if it loses or damages a whole table, and
// `hiding` if a read can lack stored records.

import { statfs } from 'node:fs/promises'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { hasReason, reasonOf } from './database-errors.ts'
import { type Findings, IS_REPLICA, warnNotDurable } from './server-checks.ts'
import { type RunStatement, rowsOf } from './sql-libraries.ts'
import { query, type Statement, type Statements, splitPrefix, type Writes } from './sql-statements.ts'
import { isLostConnection } from './sql-tables.ts'
import { quotePrefix, type SqlDialect } from './store-tables.ts'

/**
 * The questions to a server. Each key is the text of a finding. Its value is what follows `SELECT …` in a query that
 * has a row if the finding applies.
 */
type Questions = Readonly<Record<keyof Findings, Readonly<Record<string, string>>>>

function askPostgres(prefix: string): Questions {
  const tables = `FROM pg_class c WHERE c.oid IN (to_regclass('${prefix}block_records'), to_regclass('${prefix}block_names'))`
  const policies = `SELECT FROM pg_policy, unnest(polroles) AS r WHERE polrelid = c.oid AND polpermissive
    AND CASE r WHEN 0 THEN true ELSE pg_has_role(r, 'USAGE') END`
  return {
    unsafe: {
      'set fsync to on': "WHERE current_setting('fsync') = 'off'",
      'let commits wait for the synchronous standby, with synchronous_commit on':
        "WHERE current_setting('synchronous_standby_names') <> '' AND current_setting('synchronous_commit') IN ('off', 'local')",
    },
    volatile: {
      'a crash empties an UNLOGGED table, so run ALTER TABLE with SET LOGGED for both tables': `${tables} AND relpersistence = 'u'`,
    },
    hiding: {
      [IS_REPLICA]: 'WHERE pg_is_in_recovery()',
      'row-level security hides the records from this role; give the role a policy for all rows of both tables': `${tables} AND row_security_active(c.oid) AND NOT EXISTS (${policies})`,
    },
  }
}

function askMysql(prefix: string): Questions {
  const { schema, start } = splitPrefix(prefix)
  const table = `table_schema = ${schema === null ? 'DATABASE()' : `'${schema}'`} AND table_name = '${start}block_records'`
  return {
    unsafe: {
      // With 3, MariaDB flushes each commit itself. With 1 and a binary log, it relies on that log.
      'set innodb_flush_log_at_trx_commit to 1': 'FROM DUAL WHERE @@innodb_flush_log_at_trx_commit IN (0, 2)',
      'set sync_binlog to 1':
        'FROM DUAL WHERE @@log_bin AND @@sync_binlog <> 1 AND @@innodb_flush_log_at_trx_commit <> 3',
    },
    volatile: {
      'give the table ENGINE = InnoDB': `FROM information_schema.tables WHERE ${table} AND engine IN ('MyISAM', 'MEMORY')`,
    },
    hiding: { [IS_REPLICA]: "FROM DUAL WHERE @@read_only NOT IN ('0', 'OFF')" },
  }
}

/** On a connection of `node:sqlite` or `better-sqlite3`, the store sets `synchronous` for its own statements. */
function askSqlite(): Questions {
  const file = "FROM pragma_database_list, pragma_journal_mode, pragma_synchronous WHERE name = 'main' AND file <> ''"
  return {
    unsafe: {
      'set PRAGMA journal_mode to WAL or DELETE': `${file} AND journal_mode IN ('off', 'memory')`,
      'set PRAGMA synchronous to FULL': `${file} AND synchronous < 2`,
    },
    volatile: {},
    hiding: {},
  }
}

/** Returns the first column of each row, because the application's library may rename it. */
const valuesIn = (result: unknown): readonly unknown[] =>
  rowsOf(result).map((row): unknown => Object.values(row as object)[0])

/** Asks all questions in one query. */
export async function inspectSql(run: RunStatement, dialect: SqlDialect, prefix: string): Promise<Findings> {
  const askDialect = { postgres: askPostgres, mysql: askMysql, sqlite: askSqlite }[dialect]
  const { unsafe, volatile, hiding } = askDialect(quotePrefix(dialect, prefix))
  const questions = Object.entries({ ...unsafe, ...volatile, ...hiding })
  // Each question that applies gives one row with its own number.
  const union = questions
    .map(([, clauses], number) => `SELECT 'finding ${number}' AS found ${clauses}`)
    .join(' UNION ALL ')
  // The limit is never reached. It overrides an application's `sql_select_limit`, which MySQL applies to a query
  // without one.
  const found = valuesIn(await run(query(`${union} LIMIT 100`)))
  const texts = questions.filter((_, number) => found.includes(`finding ${number}`)).map(([text]) => text)
  return {
    unsafe: texts.filter((text) => text in unsafe || text in volatile),
    volatile: texts.find((text) => text in volatile),
    hiding: texts.find((text) => text in hiding),
  }
}

/**
 * Returns the first column of each row, or an empty list if the server refuses the question, as an emulation may. The
 * question gets a second attempt. If that fails too, only a lost connection rejects.
 */
async function askIfPossible(run: RunStatement, question: Statement): Promise<readonly unknown[]> {
  const ask = async (): Promise<readonly unknown[]> => valuesIn(await run(question))
  return await ask()
    .catch(ask)
    .catch((error: unknown) => {
      if (isLostConnection(error)) throw error
      return []
    })
}

/** MariaDB lets a privileged user write to a read-only server, such as a demoted primary. No other server would get that. */
export async function failIfReadOnly(run: RunStatement, { findReadOnly }: Statements): Promise<void> {
  if (findReadOnly === undefined) return
  const found = await askIfPossible(run, findReadOnly)
  if (found.length > 0) throw new Error(IS_REPLICA)
}

/** XFS refuses a new file while it still reports some free blocks. */
const MIN_FREE_BYTES = 1024 * 1024

/** SQLite has the same words for a journal without room and for one in a read-only place. So the file system decides. */
export async function explainSqliteFailure(run: RunStatement, prefix: string, error: unknown): Promise<unknown> {
  if (!hasReason(error, /unable to open database file/)) return error
  try {
    const schema = splitPrefix(prefix).schema ?? 'main'
    const [file] = valuesIn(await run(query('SELECT file FROM pragma_database_list WHERE lower(name) = ?', schema)))
    const { bavail, blocks, bsize, ffree, files } = await statfs(String(file))
    // A file system without such a limit reports a total of 0.
    const lacksBlocks = blocks > 0 && bavail * bsize < MIN_FREE_BYTES
    const lacksInodes = files > 0 && ffree === 0
    return lacksBlocks || lacksInodes
      ? new Error('database or disk is full, so SQLite cannot create its journal')
      : error
  } catch {
    return error
  }
}

/**
 * Returns a function that chooses the statements for a write. In PostgreSQL, the durable ones turn on
 * `synchronous_commit` for themselves, which a role may be forbidden to do. The plain ones are used then, with a
 * warning.
 *
 * The function asks the server beforehand, because the application's `query` may hide why a write has failed. Without
 * an answer, as from an emulation of PostgreSQL, it asks again for the next write.
 */
export function createWriteChooser(run: RunStatement, statements: Statements): () => Promise<Writes> {
  const { durable } = statements
  if (durable === undefined) return async () => statements
  let chosen: Writes | null = null
  const deny = (): void => {
    if (chosen === null)
      warnNotDurable('postgresStore', ['let the role call set_config, or keep synchronous_commit on'])
    chosen = statements
  }
  return async () => {
    if (chosen !== null) return chosen
    const [answer] = await askIfPossible(run, durable.ask)
    if (answer === 'allowed') chosen = durable.writes
    if (answer === 'denied') deny()
    return chosen ?? statements
  }
}

/**
 * Warns if PostgreSQL has the table in another schema too, as after a change of `search_path`. If the prefix names a
 * schema, only the table that the store would use without that schema counts. It never rejects.
 */
export async function warnOfOtherSchemas(run: RunStatement, prefix: string): Promise<void> {
  const { schema, start } = splitPrefix(prefix)
  // `place` is the position of a schema in the search path, or null if it is not there.
  const isOtherSchema =
    schema === null
      ? 'place IS NULL OR place > (SELECT min(place) FROM tables)'
      : `place IS NOT NULL AND nspname <> '${schema}'`
  // A single query sees all schemas at one moment, also while another process creates the table.
  const sql = `WITH tables AS (SELECT nspname, array_position(current_schemas(false), nspname) AS place
      FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relname = '${start}block_records')
    SELECT 'the schema ' || nspname AS found FROM tables WHERE ${isOtherSchema} ORDER BY place, nspname LIMIT 3`
  const ask = async (): Promise<readonly unknown[]> => valuesIn(await run(query(sql)))
  const answers = await ask().catch(() => [])
  const others = answers.filter((answer) => String(answer).startsWith('the schema '))
  if (others.length > 0)
    emitWarning(
      `postgresStore: this store begins empty, but the table ${start}block_records also exists in ${others.join(' and ')}; if your cluster is there, check search_path, or begin prefix with that schema and a dot`,
      { code: 'LEASTWISE_SECOND_CLUSTER' },
    )
}

/** Warns of the schema whose tables end with their connection. */
export function warnOfTemporarySchema(dialect: SqlDialect, prefix: string): void {
  const isSqliteTemp = dialect === 'sqlite' && prefix.startsWith('temp.')
  const isPostgresTemp = dialect === 'postgres' && /^pg_temp(_\d+)?\./.test(prefix)
  if (isSqliteTemp || isPostgresTemp)
    warnNotDurable(`${dialect}Store`, [
      `the prefix "${prefix}" names temporary tables, which end with their connection, so give another prefix`,
    ])
}

/** In SQLite, the schema of a prefix is an attached database. Its errors do not say where that name comes from. */
export function withPrefixInErrors(run: RunStatement, prefix: string): RunStatement {
  const { schema, start } = splitPrefix(prefix)
  if (schema === null) return run
  return async (statement) => {
    try {
      return await run(statement)
    } catch (error) {
      if (!hasReason(error, /syntax error|unknown database/)) throw error
      const { code, message } = reasonOf(error)
      const cause = message.includes('syntax error') ? 'begins with an SQL keyword' : 'names no attached database'
      const text = `${message}: the prefix "${prefix}" ${cause}; give another one, such as ${schema}_${start}`
      throw Object.assign(new Error(text), { code })
    }
  }
}
