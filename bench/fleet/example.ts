// Installs `examples/fleet` as a user does, starts one replica of it, and acts as its administrator.

import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { freePort } from '../free-port.ts'
import { kill, whenReady } from '../mtls/side.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const CUSTOMER = 'acme'

/** The package whose example is measured. `BENCH_PACKAGE` can name the tarball of another release. */
export function tarballPath(): string {
  const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { readonly version: string }
  return resolve(ROOT, process.env['BENCH_PACKAGE'] ?? `leastwise-${version}.tgz`)
}

/** Returns the folder of the built example. Its folder `modules` has the agent's files as JavaScript. */
export function installExample(directory: string, tarball: string): string {
  const project = join(directory, 'project')
  const folder = join(project, 'fleet')
  const npm = (cwd: string, ...args: string[]): void =>
    void execFileSync('npm', ['--prefix', cwd, '--no-audit', '--prefer-offline', ...args], { cwd, stdio: 'pipe' })

  mkdirSync(project)
  writeFileSync(join(project, 'package.json'), '{ "private": true }')
  npm(project, 'install', tarball)
  cpSync(join(project, 'node_modules/leastwise/examples/fleet'), folder, { recursive: true })
  npm(folder, 'install')
  npm(folder, 'run', 'build')

  const sources = ['agent/heartbeats.ts', 'agent/identity.ts', 'agent/settings.ts']
  const flags = ['--bundle', '--platform=node', '--format=esm', '--packages=external', '--outdir=modules']
  execFileSync(join(folder, 'node_modules/.bin/esbuild'), [...sources, ...flags], { cwd: folder, stdio: 'pipe' })
  return folder
}

export interface Replica extends AsyncDisposable {
  readonly pid: number
  readonly origin: string
  /** Returns the machine's `FLEET_TOKEN`. */
  readonly addMachine: (name: string) => Promise<string>
  /** Loads the main page, and returns how many machines are online, and how many have the current secret. */
  readonly readTotals: () => Promise<readonly number[]>
}

/** Starts a replica with one customer. */
export async function startReplica(folder: string, databaseUrl: string): Promise<Replica> {
  const port = await freePort()
  const origin = `http://127.0.0.1:${port}`
  const password = randomBytes(16).toString('hex')
  const env = { PORT: `${port}`, DATABASE_URL: databaseUrl, UNLOCK_KEY: generateUnlockKey(), ADMIN_PASSWORD: password }
  const child = spawn(process.execPath, ['dist/server.mjs'], { cwd: folder, env, stdio: 'ignore' })

  let cookie = ''
  async function call(path: string, fields?: Record<string, string>): Promise<string> {
    const form = fields === undefined ? {} : { method: 'POST', body: new URLSearchParams(fields) }
    const response = await fetch(origin + path, { ...form, headers: { origin, cookie }, redirect: 'manual' })
    if (response.status >= 400) throw new Error(`the replica has answered ${path} with ${response.status}`)
    cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie
    return await response.text()
  }

  try {
    await whenReady(async () => await call('/login', { password }))
    await call('/customers', { customer: CUSTOMER, secret: randomBytes(16).toString('hex') })
  } catch (error) {
    await kill(child)
    throw error
  }
  return {
    pid: child.pid!,
    origin,
    addMachine: async (name) => {
      const page = await call('/machines', { name, customer: CUSTOMER })
      return /\w+:SWMTKN[\w-]+/.exec(page)![0]
    },
    readTotals: async () => {
      const page = await call('/')
      return [...page.matchAll(/<dd>(\d+) <small>/g)].map(([, count]) => Number(count))
    },
    [Symbol.asyncDispose]: async () => await kill(child),
  }
}
