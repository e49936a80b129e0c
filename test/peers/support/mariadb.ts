import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir, userInfo } from 'node:os'
import { join } from 'node:path'
import { createConnection } from 'mysql2/promise'
import { until } from '../../support/until.ts'
import { freePort } from './free-port.ts'
import { program } from './needs.ts'

export interface TestMariadb {
  /** Returns the URL of a new, empty database. */
  readonly createDatabase: () => Promise<string>
  /** Ends the server, and starts it again. New files survive `SIGKILL` only after one `SIGTERM`. */
  readonly restart: (signal: NodeJS.Signals) => Promise<void>
  readonly close: () => Promise<void>
}

/** Starts MariaDB on loopback, without accounts. The suite needs `mariadbd`. */
export async function startMariadb(...more: readonly string[]): Promise<TestMariadb> {
  const [directory, port] = [mkdtempSync(join(tmpdir(), 'lw-')), await freePort()]
  const settings = [`--datadir=${directory}`, `--socket=${directory}/socket`, `--user=${userInfo().username}`]
  const network = ['--bind-address=127.0.0.1', `--port=${port}`, '--skip-grant-tables']
  const url = `mysql://root@127.0.0.1:${port}`
  const start = async () => {
    const server = spawn(program('mariadbd'), ['--no-defaults', ...settings, ...network, ...more], { stdio: 'ignore' })
    const admin = await until('MariaDB', () => createConnection(url).catch(() => null))
    const kill = async (signal: NodeJS.Signals): Promise<void> => {
      admin.destroy()
      server.kill(signal)
      await once(server, 'exit')
    }
    return { admin, kill }
  }
  let running = await start()
  let count = 0
  return {
    createDatabase: async () => {
      const name = `test${(count += 1)}`
      await running.admin.query(`CREATE DATABASE ${name}`)
      return `${url}/${name}`
    },
    restart: async (signal) => {
      await running.kill(signal)
      running = await start()
    },
    close: async () => {
      await running.kill('SIGKILL')
      rmSync(directory, { recursive: true, force: true })
    },
  }
}
