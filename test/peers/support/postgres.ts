import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import pg from 'pg'
import { until } from '../../support/until.ts'
import { freePort } from './free-port.ts'
import { program } from './needs.ts'

/** An empty database that belongs to a role without special rights. */
export interface TestDatabase {
  readonly url: string
  /** The same database through PgBouncer in transaction mode. */
  readonly pooledUrl: string
  /** Runs SQL as the database's owner, and returns the rows. */
  readonly query: (text: string) => Promise<Record<string, unknown>[]>
  /** The output of `pg_dump`. */
  readonly dump: (...options: string[]) => Promise<string>
  /** Runs the output of `pg_dump` with `psql`. Unless `isLenient`, the first error rejects. */
  readonly restore: (dump: string, isLenient?: boolean) => Promise<void>
  /** Runs SQL as the superuser. */
  readonly admin: (text: string) => Promise<Record<string, unknown>[]>
  readonly name: string
}

export interface TestPostgres {
  readonly createDatabase: () => Promise<TestDatabase>
  readonly port: number
  /** Writes files into the data directory, and reloads the configuration. */
  readonly configure: (files: Readonly<Record<string, string>>) => Promise<void>
  /** Starts a read-only standby that follows this server, and returns its port. */
  readonly startStandby: () => Promise<number>
  /** Ends the server without a checkpoint, and starts it again with its files. */
  readonly crash: () => Promise<void>
  /** Adds flags for the next start. */
  readonly addFlags: (further: readonly string[]) => void
  readonly close: () => Promise<void>
}

async function query(connectionString: string, text: string): Promise<Record<string, unknown>[]> {
  const client = new pg.Client({ connectionString })
  try {
    await client.connect()
    return (await client.query<Record<string, unknown>>(text)).rows
  } finally {
    await client.end()
  }
}

/** Neither server runs as root. */
function serverAccount(): { uid: number; gid: number } | null {
  if (process.getuid?.() !== 0) return null
  const id = (flag: string): number => Number(spawnSync('id', [flag, 'nobody'], { encoding: 'utf8' }).stdout)
  return { uid: id('-u'), gid: id('-g') }
}

/** Starts PostgreSQL and PgBouncer on loopback. The suite needs `initdb` and `pgbouncer`. */
export async function startPostgres(...more: readonly string[]): Promise<TestPostgres> {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  const account = serverAccount()
  if (account !== null) chownSync(directory, account.uid, account.gid)
  const options = { ...account, cwd: directory, env: {} }
  const bin = (name: string): string => join(dirname(program('initdb')), name)
  const run = promisify(execFile)
  await run(bin('initdb'), ['-D', 'data', '-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--no-sync'], options)
  const [port, pooledPort] = [await freePort(), await freePort()]
  writeFileSync(join(directory, 'users.txt'), '"postgres" ""\n"app" ""\n', { mode: 0o644 })
  const settings = [
    `[databases]\n* = host=127.0.0.1 port=${port}`,
    `[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = ${pooledPort}\nunix_socket_dir =`,
    'auth_type = trust\nauth_file = users.txt\npool_mode = transaction\ndefault_pool_size = 4\nserver_idle_timeout = 1\n',
  ]
  writeFileSync(join(directory, 'pgbouncer.ini'), settings.join('\n'), { mode: 0o644 })
  const start = (file: string, ...args: string[]): ChildProcess => spawn(file, args, { ...options, stdio: 'ignore' })
  const urlOf = (user: string, at: number, name: string): string => `postgres://${user}@127.0.0.1:${at}/${name}`
  const admin = urlOf('postgres', port, 'postgres')
  const flags = ['-D', 'data', '-h', '127.0.0.1', '-p', String(port), '-k', '', '-F', ...more]
  let postgres = start(bin('postgres'), ...flags)
  const pooler = start(program('pgbouncer'), 'pgbouncer.ini')
  await until('PostgreSQL', () => query(admin, 'CREATE ROLE app LOGIN').catch(() => null))
  await until('PgBouncer', () => query(urlOf('postgres', pooledPort, 'postgres'), 'SELECT 1').catch(() => null))
  const standbys: ChildProcess[] = []
  let count = 0
  return {
    createDatabase: async () => {
      count += 1
      const name = `test${count}`
      await query(admin, `CREATE DATABASE ${name} OWNER app`)
      const url = urlOf('app', port, name)
      return {
        url,
        pooledUrl: urlOf('app', pooledPort, name),
        query: async (text) => await query(url, text),
        dump: async (...given) => (await run(bin('pg_dump'), [...given, url], { env: {}, maxBuffer: 2 ** 28 })).stdout,
        restore: async (dump, isLenient = false) => {
          const running = run(bin('psql'), ['-q', '-v', `ON_ERROR_STOP=${isLenient ? 0 : 1}`, url], { env: {} })
          running.child.stdin?.end(dump)
          await running
        },
        admin: async (text) => await query(urlOf('postgres', port, name), text),
        name,
      }
    },
    port,
    configure: async (files) => {
      for (const [name, text] of Object.entries(files)) {
        writeFileSync(join(directory, 'data', name), text, { mode: 0o600 })
        if (account !== null) chownSync(join(directory, 'data', name), account.uid, account.gid)
      }
      const loadTime = async () => JSON.stringify(await query(admin, 'SELECT pg_conf_load_time()::text'))
      const before = await loadTime()
      await query(admin, 'SELECT pg_reload_conf()')
      await until('the new configuration', async () => (await loadTime()) !== before)
    },
    startStandby: async () => {
      const [name, own] = [`standby${standbys.length}`, await freePort()]
      await run(bin('pg_basebackup'), ['-d', admin, '-D', name, '-R', '-c', 'fast', '--no-sync'], options)
      standbys.push(start(bin('postgres'), ...flags, '-D', name, '-p', String(own)))
      await until('the standby', () => query(urlOf('postgres', own, 'postgres'), 'SELECT 1').catch(() => null))
      return own
    },
    addFlags: (further) => void flags.push(...further),
    crash: async () => {
      postgres.kill('SIGQUIT')
      await once(postgres, 'exit')
      postgres = start(bin('postgres'), ...flags)
      await until('PostgreSQL', () => query(admin, 'SELECT 1').catch(() => null))
    },
    close: async () => {
      for (const server of [pooler, ...standbys, postgres]) {
        if (server.exitCode !== null) continue
        server.kill(server === pooler ? 'SIGTERM' : 'SIGINT')
        await once(server, 'exit')
      }
      rmSync(directory, { recursive: true, force: true })
    },
  }
}

/** Copies the durable rows, and returns a function that puts the copy back, as a failover to a late standby does. */
export async function saveTables({ query }: TestDatabase): Promise<() => Promise<unknown>> {
  await query(`BEGIN; SELECT FROM leastwise_counter FOR UPDATE; CREATE TABLE saved_counter AS TABLE leastwise_counter;
    CREATE TABLE saved_keys AS SELECT * FROM leastwise_keys WHERE lease = 0; COMMIT`)
  const restore = `UPDATE leastwise_counter SET (revision, compacted) = (SELECT revision, compacted FROM saved_counter);
    DELETE FROM leastwise_keys; INSERT INTO leastwise_keys TABLE saved_keys`
  return async () => await query(restore)
}
