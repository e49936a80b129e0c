import { RaftLogError } from '@leastwise/raftlog'
import { EtcdLogError } from '@leastwise/raftlog-etcd'
import { ClusterError, errorCodeOf } from '../../errors.ts'
import { CUSTOM_SQLSTATES, POSTGRES_SCHEMA } from './schema.ts'

/** The part of a `Pool` of the package `pg` that the log uses. Each query must be a transaction of its own. */
export interface PostgresPool {
  readonly query: (text: string, values?: string[]) => Promise<{ readonly rows: readonly unknown[] }>
}

/** A PostgreSQL database whose SQL functions implement the log's key-value store. */
export interface PostgresDatabase {
  /** @throws EtcdLogError, or the reason of the signal. */
  readonly call: (name: SqlFunctionName, request: unknown, signal: AbortSignal) => Promise<unknown>
  readonly close: () => Promise<void>
}

type SqlFunctionName = 'changes' | 'compact' | 'lease' | 'range' | 'txn'

interface ConnectionPools {
  readonly main: PostgresPool
  /**
   * The connection for leases. Leases use a separate connection, so that they can be renewed while all other
   * connections are busy.
   */
  readonly leases: PostgresPool
  readonly end: () => Promise<void>
}

// Limit (Members): silence of PostgreSQL during one call | $ | `ETCD_UNREACHABLE`
const CALL_TIMEOUT_MS = 10_000
const MAIN_POOL_SIZE = 3

async function openPools(connectionString: string): Promise<ConnectionPools> {
  const { default: pg } = await import('pg').catch((cause: unknown) => {
    throw new ClusterError('USAGE', 'the package pg cannot be loaded; install it with npm install pg', { cause })
  })
  const open = (max: number) =>
    new pg.Pool({
      connectionString,
      max,
      connectionTimeoutMillis: CALL_TIMEOUT_MS,
      query_timeout: CALL_TIMEOUT_MS,
      keepAlive: true,
      // The pool drops an idle connection that fails. Without a listener that error would end the process.
    }).on('error', () => undefined)
  const [main, leases] = [open(MAIN_POOL_SIZE), open(1)]
  return {
    main,
    leases,
    end: async () => {
      await Promise.all([main.end(), leases.end()])
    },
  }
}

const databaseUnreachableError = (what: string): EtcdLogError =>
  new EtcdLogError('ETCD_UNREACHABLE', `${what}; check the address of the primary database, and try again`)

/** The SQLSTATEs that show a missing schema: a missing function, table or table row type, or a missing counter row. */
const MISSING_SCHEMA_SQLSTATES = ['42883', '42P01', '42704', 'P0002']
/**
 * The SQLSTATEs of a serialization failure and of a deadlock. Both errors roll the call back. Concurrent writes cause
 * serialization failures if the database's default isolation level is `repeatable read` or `serializable`.
 */
const CONFLICT_SQLSTATES = ['40001', '40P01']

/** Translates the errors that the driver raises itself before a login. They have no SQLSTATE. */
function translateLoginError(error: unknown): EtcdLogError | null {
  const untrusted = (message: string): EtcdLogError => new EtcdLogError('ETCD_UNTRUSTED', message)
  if (!(error instanceof Error) || 'severity' in error) return null
  if (error.message.includes('does not support SSL'))
    return untrusted('PostgreSQL offers no TLS, but sslmode asks for it; switch ssl on in the server or its pooler')
  if (error.message.startsWith('SASL:'))
    return untrusted('the login to PostgreSQL failed (SASL); check that the connection string has the password')
  if ('syscall' in error && error.syscall === 'open')
    return untrusted(`a file for TLS cannot be read (${errorCodeOf(error)}); check sslrootcert, sslcert and sslkey`)
  return null
}

/**
 * Translates an error of the database driver. The returned error has no `cause`, because the driver's error may contain
 * the connection string.
 */
function translateDriverError(error: unknown): Error {
  if (error instanceof EtcdLogError || error instanceof ClusterError || error instanceof RaftLogError) return error
  const code = errorCodeOf(error) ?? ''
  const said = error instanceof Error && 'severity' in error ? `${code}: ${error.message}` : code
  if (code === CUSTOM_SQLSTATES.compacted)
    return new EtcdLogError('ETCD_COMPACTED', 'PostgreSQL no longer has this revision; read the newest one')
  if (code === CUSTOM_SQLSTATES.standby) return databaseUnreachableError('this PostgreSQL server is a standby')
  if (code === 'ERR_INVALID_URL')
    return new ClusterError('USAGE', 'the connection string is no URL; give postgres://USER:PASSWORD@HOST/DATABASE')
  if (code === '53100') return new EtcdLogError('ETCD_FULL', 'the disk of PostgreSQL is full; free some space')
  if (code.startsWith('28') || code.includes('CERT') || code === 'UNABLE_TO_VERIFY_LEAF_SIGNATURE')
    return new EtcdLogError(
      'ETCD_UNTRUSTED',
      `the login to PostgreSQL failed (${said}); check the user, the password and the certificates`,
    )
  if (code === CUSTOM_SQLSTATES.refused || /^(22|23|3D|3F|42)...$/.test(code))
    return new EtcdLogError(
      'ETCD_REFUSED',
      `PostgreSQL refused the request (${said}); check the name of the database and the rights of the role`,
    )
  return (
    translateLoginError(error) ??
    databaseUnreachableError(`PostgreSQL did not answer${said === '' ? '' : ` (${said})`}`)
  )
}

/** Waits for a promise until the signal aborts or the timeout expires. The underlying operation is not cancelled. */
async function awaitWithTimeout<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  let end = (): void => undefined
  const over = new Promise<never>((_, reject) => {
    end = () => {
      reject(databaseUnreachableError('PostgreSQL did not answer in time'))
    }
  })
  const timer = setTimeout(end, CALL_TIMEOUT_MS)
  signal.addEventListener('abort', end)
  try {
    return await Promise.race([work, over])
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', end)
  }
}

/** Options of a connection to the database. */
export interface DatabaseOptions {
  /** If true, a database without the tables is refused with `LOG_MISSING`, and is not changed. */
  readonly mustExist?: boolean
}

export const noClusterError = (): RaftLogError =>
  new RaftLogError('LOG_MISSING', 'the database holds no cluster; check its address, or restore a backup')

/** Returns the quoted name of the first schema in the search path. */
async function readCurrentSchemaName(pool: PostgresPool): Promise<string> {
  const schema = await selectText(pool, 'quote_ident(current_schema())')
  if (schema !== null) return schema
  throw new EtcdLogError('ETCD_REFUSED', 'the role can use no schema of its search path; create one, or grant its use')
}

/**
 * Runs `SELECT` for one SQL expression. The result is cast to text, so that the type parsers of the application's pool
 * do not change it.
 */
async function selectText(pool: PostgresPool, expression: string, ...values: string[]): Promise<string | null> {
  const { rows } = await pool.query(`SELECT ${expression}::text AS answer`, values)
  return (rows[0] as { readonly answer: string | null }).answer
}

/**
 * Opens the database. It connects at the first call, and then creates the tables and functions if the first schema of
 * the search path lacks them. A pool that the application has passed is never closed.
 */
export function openDatabase(
  target: string | PostgresPool,
  { mustExist = false }: DatabaseOptions = {},
): PostgresDatabase {
  let pools: Promise<ConnectionPools> | null = null
  let closing: Promise<void> | null = null
  let schema: string | null = null
  let hasAnswered = false

  const query = async (name: SqlFunctionName, request: unknown): Promise<unknown> => {
    pools ??=
      typeof target === 'string'
        ? openPools(target)
        : Promise.resolve({ main: target, leases: target, end: () => Promise.resolve() })
    const pool = (await pools)[name === 'lease' ? 'leases' : 'main']
    schema ??= await readCurrentSchemaName(pool)
    const prefix = `${schema}.leastwise`
    const send = async () => await selectText(pool, `${prefix}_v1_${name}($1::jsonb)`, JSON.stringify(request))
    const isFirst = !hasAnswered
    const answer = await send().catch(async (error: unknown) => {
      if (!MISSING_SCHEMA_SQLSTATES.includes(errorCodeOf(error) ?? '')) throw error
      if (!isFirst) throw new EtcdLogError('LOG_ROLLED_BACK', 'the tables in PostgreSQL are gone; restore the database')
      if (mustExist && (await selectText(pool, 'to_regclass($1)', `${prefix}_keys`)) === null) throw noClusterError()
      await pool.query(POSTGRES_SCHEMA)
      return await send()
    })
    hasAnswered = true
    return JSON.parse(answer ?? 'null')
  }
  /**
   * Runs a query, and retries without a pause after a conflict. No pause is needed, because a conflict means that the
   * competing transaction has succeeded.
   */
  const queryWithRetries = async (name: SqlFunctionName, request: unknown, call: { readonly isOver: boolean }) => {
    for (;;)
      try {
        return await query(name, request)
      } catch (error) {
        if (call.isOver || !CONFLICT_SQLSTATES.includes(errorCodeOf(error) ?? '')) throw error
      }
  }
  const close = async (): Promise<void> => {
    const open = await pools?.catch(() => null)
    await open?.end()
  }
  return {
    call: async (name, request, signal) => {
      signal.throwIfAborted()
      if (closing !== null) throw new EtcdLogError('ETCD_UNREACHABLE', 'the client of PostgreSQL is closed')
      const call = { isOver: false }
      try {
        return await awaitWithTimeout(queryWithRetries(name, request, call), signal)
      } catch (error) {
        signal.throwIfAborted()
        throw translateDriverError(error)
      } finally {
        call.isOver = true
      }
    },
    close: async () => {
      await (closing ??= close())
    },
  }
}
