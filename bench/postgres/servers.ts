import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, chownSync, existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePort } from '../free-port.ts'
import { cpuMs } from '../process-use.ts'

/** One PostgreSQL and one etcd on loopback, without TLS. Both flush each commit. They may still be starting. */
export interface Servers extends AsyncDisposable {
  readonly connectionString: string
  readonly endpoint: string
}

const VERSIONS = '/usr/lib/postgresql'

/** PostgreSQL does not run as root. */
function accountFor(data: string): { uid?: number; gid?: number } {
  if (process.getuid?.() !== 0) return {}
  const id = (flag: string): number => Number(spawnSync('id', [flag, 'nobody'], { encoding: 'utf8' }).stdout)
  chownSync(data, id('-u'), id('-g'))
  return { uid: id('-u'), gid: id('-g') }
}

async function stop(server: ChildProcess): Promise<void> {
  if (server.kill('SIGINT')) await once(server, 'exit')
}

/** Starts PostgreSQL with its data in the directory. Returns null if it is not installed. */
export async function startPostgres(directory: string, moreFlags: readonly string[] = []) {
  const version = existsSync(VERSIONS) ? readdirSync(VERSIONS).at(-1) : undefined
  if (version === undefined) return null
  const data = join(directory, 'postgres')
  chmodSync(directory, 0o711)
  mkdirSync(data, { mode: 0o700 })
  const options = { ...accountFor(data), cwd: data, stdio: 'ignore' } as const
  const bin = (name: string): string => join(VERSIONS, version, 'bin', name)
  if (spawnSync(bin('initdb'), ['-D', data, '-U', 'postgres', '-A', 'trust'], options).status !== 0)
    throw new Error(`initdb failed in ${data}`)
  const port = await freePort()
  const flags = ['-D', data, '-h', '127.0.0.1', '-p', String(port), '-k', '', ...moreFlags]
  const server = spawn(bin('postgres'), flags, options)
  const usedMs = new Map<string, number>()
  return {
    connectionString: `postgres://postgres@127.0.0.1:${port}/postgres`,
    /** The CPU time of its processes in milliseconds, also of those that have ended since an earlier call. */
    cpu: (): number => {
      for (const pid of readFileSync(`/proc/${server.pid}/task/${server.pid}/children`, 'utf8').trim().split(' '))
        usedMs.set(pid, cpuMs(Number(pid)) ?? usedMs.get(pid) ?? 0)
      return [...usedMs.values()].reduce((sum, ms) => sum + ms, 0)
    },
    [Symbol.asyncDispose]: async () => await stop(server),
  }
}

/** Starts both servers with their data in the directory. Returns null if one of them is not installed. */
export async function startServers(directory: string): Promise<Servers | null> {
  const postgres = spawnSync('etcd', ['--version']).status === 0 ? await startPostgres(directory) : null
  if (postgres === null) return null
  const [endpoint, peer] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`]
  const etcd = [
    `--data-dir=${join(directory, 'etcd')}`,
    `--listen-client-urls=${endpoint}`,
    `--advertise-client-urls=${endpoint}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
  ]
  const server = spawn('etcd', etcd, { stdio: 'ignore' })
  return {
    connectionString: postgres.connectionString,
    endpoint,
    [Symbol.asyncDispose]: async () => {
      await Promise.all([stop(server), postgres[Symbol.asyncDispose]()])
    },
  }
}
