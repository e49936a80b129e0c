// Runs the commands of `examples/signed-jobs` as a team would. Each machine is a folder, and each command a process.
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { expect, onTestFinished } from 'vitest'
import { tempDir } from './temp-dir.ts'
import { until } from './until.ts'

export interface TeamOptions {
  /** The folder that has `job-runner` and `signed-jobs`, as JavaScript. */
  readonly examples: string
  readonly node?: string
  /** The user and the group of all processes. */
  readonly uid?: number
  readonly env?: NodeJS.ProcessEnv
  /** Further variables for the server and the worker. */
  readonly serviceEnv?: NodeJS.ProcessEnv
}

export interface Outcome {
  readonly status: number | null
  readonly stdout: string
  readonly stderr: string
}

export interface Service {
  readonly log: () => string
  readonly stop: () => Promise<void>
}

export interface Team {
  /** The variables of all later commands. */
  readonly env: NodeJS.ProcessEnv
  readonly pathOf: (path: string) => string
  readonly write: (path: string, text: string) => void
  /** Replaces `to` with a copy of a file or a folder. */
  readonly copy: (from: string, to: string) => void
  /** Runs a line such as `admin publish`. */
  readonly attempt: (machine: string, line: string, input?: string) => Promise<Outcome>
  /** Like `attempt`, for a command that must succeed. Returns its output. */
  readonly run: (machine: string, line: string, input?: string) => Promise<string>
  /** The first start also lets the machine `alice` join as an administrator. */
  readonly startServer: () => Promise<Service>
  readonly startWorker: () => Promise<Service>
  /** Lets a further administrator's machine join. */
  readonly invite: (machine: string) => Promise<void>
}

export function openTeam(options: TeamOptions): Team {
  const { examples, node = process.execPath, uid, serviceEnv } = options
  const home = tempDir()
  const env: NodeJS.ProcessEnv = {
    PATH: '/usr/bin:/bin',
    TRUST_PASSPHRASE: 'six words that a machine chose',
    PORT: '0',
  }
  Object.assign(env, options.env)
  const pathOf = (path: string): string => join(home, path)
  const services: Service[] = []
  onTestFinished(async () => {
    for (const service of services.toReversed()) await service.stop()
  })

  function giveToUser(path: string): void {
    if (uid === undefined) return
    chownSync(path, uid, uid)
    if (statSync(path).isDirectory()) for (const name of readdirSync(path)) giveToUser(join(path, name))
  }
  giveToUser(home)

  function placeOf(machine: string): string {
    const created = mkdirSync(pathOf(machine), { recursive: true })
    if (created !== undefined) giveToUser(created)
    return pathOf(machine)
  }

  function write(path: string, text: string): void {
    placeOf(join(path, '..'))
    writeFileSync(pathOf(path), text)
    giveToUser(pathOf(path))
  }

  function spawnOn(machine: string, line: string, moreVariables?: NodeJS.ProcessEnv): ChildProcess {
    const [program, ...args] = line.split(' ')
    const settings: SpawnOptions = { cwd: placeOf(machine), env: { ...env, ...moreVariables }, uid, gid: uid }
    return spawn(node, [join(examples, 'signed-jobs', `${program}.js`), ...args], settings)
  }

  const attempt: Team['attempt'] = async (machine, line, input = '') => {
    const child = spawnOn(machine, line)
    const printed = { stdout: '', stderr: '' }
    for (const name of ['stdout', 'stderr'] as const)
      child[name]!.on('data', (chunk: Buffer) => (printed[name] += String(chunk)))
    child.stdin!.on('error', () => undefined).end(input)
    await once(child, 'close')
    return { status: child.exitCode, ...printed }
  }

  const run: Team['run'] = async (machine, line, input) => {
    const { status, stdout, stderr } = await attempt(machine, line, input)
    expect(status, `${machine}: ${line}: ${stderr}`).toBe(0)
    return stdout.trim()
  }

  async function start(program: string, readyLine: RegExp): Promise<Service> {
    const child = spawnOn(program, program, serviceEnv)
    const closed = once(child, 'close')
    let log = ''
    for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (chunk: Buffer) => (log += String(chunk)))
    const stop = async (): Promise<void> => {
      child.kill()
      await closed
    }
    const service = { log: () => log, stop }
    services.push(service)
    await until(`the start of the ${program}`, () => readyLine.test(log) || child.exitCode !== null)
    expect(log).toMatch(readyLine)
    return service
  }

  async function joinAsAdministrator(machine: string, token: string): Promise<void> {
    env['JOIN_TOKEN'] = token
    await run(machine, 'admin jobs')
    delete env['JOIN_TOKEN']
  }

  return {
    env,
    pathOf,
    attempt,
    run,
    write,
    copy: (from, to) => {
      placeOf(join(to, '..'))
      rmSync(pathOf(to), { recursive: true, force: true })
      cpSync(pathOf(from), pathOf(to), { recursive: true, filter: (path) => !statSync(path).isSocket() })
      giveToUser(pathOf(to))
    },
    startServer: async () => {
      if (env['SERVER_URL'] !== undefined) return await start('server', /listening/)
      write('server/unlock.key', generateUnlockKey())
      const server = await start('server', /listening on port \d+\n/)
      env['PORT'] = /(?<=listening on port )\d+/.exec(server.log())![0]
      env['SERVER_URL'] = `https://127.0.0.1:${env['PORT']}`
      await joinAsAdministrator('alice', readFileSync(pathOf('server/data/admin.token'), 'utf8'))
      return server
    },
    startWorker: async () => {
      env['JOIN_TOKEN'] = await run('alice', 'admin token pay')
      const worker = await start('worker', /is in the zone/)
      delete env['JOIN_TOKEN']
      return worker
    },
    invite: async (machine) => await joinAsAdministrator(machine, await run('alice', 'admin token admin')),
  }
}
