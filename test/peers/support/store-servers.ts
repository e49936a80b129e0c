import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { until } from '../../support/until.ts'
import { freePort } from './free-port.ts'
import { program } from './needs.ts'

export interface TestServer {
  readonly url: string
  /** Kills the server, and starts it again with its files. */
  readonly crash: () => Promise<void>
  /** Adds flags for the next start. */
  readonly configure: (flags: readonly string[]) => void
  readonly close: () => Promise<void>
}

const SERVERS = {
  mongod: { scheme: 'mongodb', flags: ['--dbpath', '.', '--bind_ip', '127.0.0.1', '--nounixsocket'] },
  'valkey-server': { scheme: 'redis', flags: ['--bind', '127.0.0.1', '--appendonly', 'yes'] },
  'redis-server': {
    scheme: 'redis',
    flags: [
      ...['--bind', '127.0.0.1', '--appendonly', 'yes', '--appendfsync', 'always'],
      ...['--save', '', '--auto-aof-rewrite-percentage', '0'],
    ],
  },
}

/** Starts MongoDB, Redis or Valkey on loopback, without accounts. */
export async function startServer(name: keyof typeof SERVERS, ...more: readonly string[]): Promise<TestServer> {
  const [cwd, port, { scheme, flags }] = [mkdtempSync(join(tmpdir(), 'lw-')), await freePort(), SERVERS[name]]
  const changed: string[] = []
  const start = async (): Promise<() => Promise<unknown>> => {
    // Redis forks when a test turns `appendonly` on. Such a child writes to the directory, so the whole group is killed.
    const options = { cwd, stdio: 'ignore', detached: true } as const
    const server = spawn(program(name), [...flags, '--port', String(port), ...more, ...changed], options)
    const exited = once(server, 'exit')
    await until(name, async () => {
      const socket = connect(port, '127.0.0.1')
      return await once(socket, 'connect').then(
        () => socket.destroy(),
        () => null,
      )
    })
    return async () => {
      if (server.exitCode === null && server.signalCode === null) process.kill(-server.pid!, 'SIGKILL')
      await exited
    }
  }
  let kill = await start()
  return {
    url: `${scheme}://127.0.0.1:${port}`,
    configure: (added) => {
      changed.push(...added)
    },
    crash: async () => {
      await kill()
      kill = await start()
    },
    close: async () => {
      await kill()
      rmSync(cwd, { recursive: true, force: true, maxRetries: 3 })
    },
  }
}
