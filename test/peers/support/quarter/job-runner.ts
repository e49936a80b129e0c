// The job runner, by its README. Each machine has a zone and a secret of its own name, so that a job can choose it.
import { cpSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { freePort } from '../free-port.ts'
import { copyExample, takeLifetimeFromVariable } from './copy-example.ts'
import type { Deployment, Machine } from './schedule.ts'
import type { Process, Site } from './site.ts'

/** Calls the functions behind `admin.ts`, without a process for each call. Each call still opens the identity anew. */
const ADMIN_SHELL = `import { createInterface } from 'node:readline'
import { call } from './admin-commands.js'
import { publish } from '../signed-jobs/publish.js'
for await (const line of createInterface(process.stdin)) {
  const { number, name, args } = JSON.parse(line)
  const answer = await ({ call, publish })[name](...args).then((result) => ({ result }), (error) => ({ error: String(error) }))
  console.log('answer', number, JSON.stringify(answer))
}`

const BLOCKS_IN_BACKUP = ['ca', 'tokens', 'secrets', 'jobs']

export function installJobRunners(project: string): void {
  for (const example of ['job-runner', 'signed-jobs']) copyExample(project, example)
  takeLifetimeFromVariable(join(project, 'job-runner/cluster.js'))
  writeFileSync(join(project, 'job-runner/admin-shell.js'), ADMIN_SHELL)
}

export const commandOf = (machine: Machine): string => `cat "$LEASTWISE_SECRETS_DIR/${machine}"`

export interface Runner extends Omit<Deployment, 'expectWork'> {
  readonly startServer: () => Promise<void>
  /** What the server has printed since its last start. */
  readonly auditLog: () => string
  /** Restores the backup without a repair. */
  readonly copyBackup: () => void
  /** Calls `call` or `publish` on the administrator's machine, until it succeeds. */
  readonly asAdmin: <Result>(name: 'call' | 'publish', ...args: unknown[]) => Promise<Result>
  /** Runs the job that prints the machine's secret, and returns its output. */
  readonly runJob: (machine: Machine) => Promise<string>
}

function openAdminShell(site: Site, project: string): Runner['asAdmin'] {
  const shell = site.start('admin', [join(project, 'job-runner/admin-shell.js')])
  let number = 0
  return async <Result>(name: string, ...args: unknown[]) =>
    await site.until(`${name} ${JSON.stringify(args)}`, async () => {
      number += 1
      shell.write(`${JSON.stringify({ number, name, args })}\n`)
      const answerLine = new RegExp(`^answer ${number} (.*)\n`, 'm')
      await shell.waitFor(answerLine)
      const { result, error } = JSON.parse(answerLine.exec(shell.stdout())![1]!) as { result: Result; error?: string }
      if (error !== undefined) throw new Error(error)
      return result
    })
}

function copyBlocks(from: string, to: string): void {
  for (const block of BLOCKS_IN_BACKUP) {
    rmSync(join(to, block), { recursive: true, force: true })
    cpSync(join(from, block), join(to, block), { recursive: true, filter: (path) => !statSync(path).isSocket() })
  }
}

/** What the job runner and signed jobs have in common. */
export async function startRunner(site: Site, project: string, example: string): Promise<Runner> {
  const script = (name: string, folder = example): string => join(project, folder, `${name}.js`)
  const port = String(await freePort())
  Object.assign(site.env, { PORT: port, SERVER_URL: `https://127.0.0.1:${port}` })
  const nodeIds = new Map<Machine, string>()
  let server: Process

  async function startServer(): Promise<void> {
    server = site.start('server', [script('server')])
    await server.waitFor(/listening on port/)
  }

  const copyBackup = (): void => copyBlocks(site.pathOf('backup'), site.pathOf('server', 'data/server'))

  await site.run('server', [script('create-key', 'job-runner')])
  await startServer()
  const firstToken = readFileSync(site.pathOf('server', 'data/admin.token'), 'utf8')
  await site.run('admin', [script('admin'), 'workers'], { JOIN_TOKEN: firstToken })
  const asAdmin = openAdminShell(site, project)

  return {
    asAdmin,
    copyBackup,
    startServer,
    auditLog: () => server.stdout(),
    stopServer: async () => await server.stop(),
    restart: (machine) => site.start(machine, [script('worker')]),
    join: async (machine) => {
      const { token } = await asAdmin<{ token: string }>('call', '/token', { zone: machine })
      const worker = site.start(machine, [script('worker')], { JOIN_TOKEN: token })
      await worker.waitFor(/is in the zone/)
      nodeIds.set(machine, /\w+(?= is in the zone)/.exec(worker.output())![0])
      return worker
    },
    remove: async (machine) => await asAdmin('call', '/remove', { nodeId: nodeIds.get(machine) }),
    runJob: async (machine) => {
      const job = { zone: machine, command: commandOf(machine), secretNames: [machine] }
      const { id } = await asAdmin<{ id: string }>('call', '/submit', job)
      return await site.until(`the job on ${machine}`, async () => {
        const { result } = await asAdmin<{ result?: { output: string } }>('call', '/job', { id })
        return result?.output ?? false
      })
    },
    backUp: async () => {
      await server.stop()
      copyBlocks(site.pathOf('server', 'data/server'), site.pathOf('backup'))
      await startServer()
    },
    restore: async (removed) => {
      copyBackup()
      await site.run('server', [script('repair', 'job-runner'), nodeIds.get(removed)!])
      await startServer()
    },
    rotateRoot: async () => {
      await site.run('admin', [script('admin'), 'rotate-root'])
      await site.until('the end of the rotation', () => server.stdout().includes('"root-rotation","phase":"idle"'))
      expect(await site.run('admin', [script('admin'), 'rotation'])).toBe('')
      // The administrator trusts only the new root.
      const { trustBundle } = JSON.parse(readFileSync(site.pathOf('admin', 'data/admin/identity.key'), 'utf8')) as {
        trustBundle: string
      }
      expect(trustBundle.match(/BEGIN CERTIFICATE/g)).toHaveLength(1)
    },
  }
}

export async function deployJobRunner(site: Site, project: string): Promise<Deployment> {
  const runner = await startRunner(site, project, 'job-runner')
  let secretCount = 0
  return {
    ...runner,
    expectWork: async (machine) => {
      secretCount += 1
      const value = `secret-${secretCount}`
      await runner.asAdmin('call', '/secret', { zone: machine, name: machine, value })
      expect(await runner.runJob(machine)).toBe(value)
    },
  }
}
