// The application's own tables. They hold no key, no readable token and no secret's value.
import pg from 'pg'
import type { Logger } from 'pino'

/** What PostgreSQL and the embedded database have in common. */
export interface Database {
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the caller knows the columns of its SQL
  readonly query: <Row extends object>(sql: string, parameters?: unknown[]) => Promise<{ rows: Row[] }>
  readonly end: () => Promise<void>
}

export function openPool(connectionString: string, log: Logger): Database {
  const pool = new pg.Pool({ connectionString, connectionTimeoutMillis: 30_000, query_timeout: 30_000 })
  // Without a listener, a lost connection would end the process. The error has the whole client, so log only its text.
  pool.on('error', (error) => log.warn(`a connection to the database was lost: ${error.message}`))
  return pool
}

export async function openEmbeddedDatabase(directory: string, log: Logger): Promise<Database> {
  log.info('opening the embedded database; its first start can take a minute')
  const { PGlite } = await import('@electric-sql/pglite')
  const embedded = await PGlite.create(directory)
  return { query: embedded.query.bind(embedded), end: embedded.close.bind(embedded) }
}

export async function createTables(database: Database): Promise<void> {
  await database.query(`
    DO $$ BEGIN
      -- Replicas may start at the same time.
      PERFORM pg_advisory_xact_lock(hashtext('fleet tables'));
      CREATE TABLE IF NOT EXISTS machines (
        token_id text PRIMARY KEY,
        token_expires_at timestamptz NOT NULL,
        name text NOT NULL,
        customer text NOT NULL,
        node_id text UNIQUE,
        seen_at timestamptz,
        secret_version bigint
      );
      CREATE TABLE IF NOT EXISTS replicas (node_id text PRIMARY KEY, beats bigint NOT NULL);
      CREATE TABLE IF NOT EXISTS sessions (digest text PRIMARY KEY, expires_at timestamptz NOT NULL);
      CREATE TABLE IF NOT EXISTS sent_forms (digest bytea PRIMARY KEY, result bytea NOT NULL, sent_at timestamptz NOT NULL);
    END $$`)
}
