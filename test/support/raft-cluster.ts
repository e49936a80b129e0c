// Runs the programs of `examples/raft` as an operator would. Each member and each worker is a process.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { afterAll, beforeAll, expect, onTestFailed, onTestFinished } from 'vitest'
import { freePort } from '../peers/support/free-port.ts'
import { buildProgram, filesOf } from './build-program.ts'
import { tempDir } from './temp-dir.ts'
import { until } from './until.ts'

type Settings = Readonly<Record<string, string>>

export interface Run {
  readonly child: ChildProcess
  readonly output: () => string
  /** Resolves with the exit code, or with null after a signal. */
  readonly exited: Promise<number | null>
  /** Waits for the pattern, and resolves with its first group. It rejects with the output if the program ends first. */
  readonly printed: (pattern: RegExp) => Promise<string>
}

export interface Member {
  readonly name: string
  readonly url: string
  readonly serverUrl: string
  readonly directory: string
  readonly keyFile: string
  nodeId: string
  /** The last process. */
  process?: Run
  isReady: boolean
  /** Runs a program to its end, and resolves with its output. If the program fails, it rejects with that output. */
  readonly run: (args: readonly string[], settings?: Settings) => Promise<string>
  readonly start: (settings?: Settings, program?: string) => Promise<void>
  readonly kill: (signal?: NodeJS.Signals) => Promise<number | null>
  /** Sends a command as `admin.ts` does, without a process of its own. */
  readonly ask: <Answer = string[]>(...args: string[]) => Promise<Answer>
  readonly put: (name: string, value?: string) => Promise<unknown>
  readonly secretNames: () => Promise<readonly string[]>
  /** While it is cut off, the member runs on, and hears no other member. */
  readonly cutOff: (isCutOff: boolean) => void
  /** Slows down what each connection brings to this member. The link buffers all the rest. 0 stops it in silence. */
  readonly limitRate: (bytesPerSecond: number) => void
}

export interface Cluster {
  readonly root: string
  /** The members that `add` has started. */
  readonly members: Member[]
  readonly spawn: (args: readonly string[], settings?: Settings) => Run
  /** Prepares the key and the ports of a machine. */
  readonly machine: (name: string) => Promise<Member>
  /** Founds the cluster or joins it, and starts the member. */
  readonly add: (name: string, settings?: Settings) => Promise<Member>
  /** Resolves with the leader, followed by the other members that run. */
  readonly byRole: () => Promise<[Member, Member, Member]>
  readonly restartAll: (settings?: Settings) => Promise<void>
}

let built: string

/** Compiles the example once for the tests of a file. */
export function buildRaftExample(): void {
  beforeAll(() => {
    built = buildProgram(filesOf('examples/raft'))
    copyFileSync(join(import.meta.dirname, 'raft-store-check.mjs'), join(built, 'store-check.js'))
  })
  afterAll(() => rmSync(built, { recursive: true }))
}

export const importBuilt = async <Module>(name: string): Promise<Module> =>
  (await import(join(built, `${name}.js`))) as Module

function startRun(cwd: string, [program, ...args]: readonly string[], settings: Settings): Run {
  const env = { PATH: process.env['PATH'], ...settings }
  const child = spawn(process.execPath, [join(built, `${program}.js`), ...args], { cwd, env })
  let output = ''
  let hasEnded = false
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += String(chunk)))
  const exited = once(child, 'close').then(() => {
    hasEnded = true
    return child.exitCode
  })
  const printed = async (pattern: RegExp): Promise<string> =>
    await until(`${pattern} of ${program}`, () => {
      const match = pattern.exec(output)
      if (match === null && hasEnded) throw new Error(output)
      return match === null ? null : (match[1] ?? '')
    })
  return { child, exited, printed, output: () => output }
}

/** The other members reach a member only through this relay. */
async function startRelay(port: number): Promise<Pick<Member, 'cutOff' | 'limitRate' | 'url'>> {
  const sockets = new Set<Socket>()
  let isCutOff = false
  let bytesPerSecond = Infinity
  const pipeAtRate = (from: Socket, to: Socket): void => {
    let passed = Promise.resolve()
    const pass = async (chunk: Buffer): Promise<void> => {
      if (bytesPerSecond < Infinity && !to.destroyed) await sleep((1000 * chunk.length) / bytesPerSecond)
      to.write(chunk)
    }
    from.on('data', (chunk: Buffer) => {
      if (bytesPerSecond === 0) from.removeAllListeners('data')
      else passed = passed.then(async () => await pass(chunk))
    })
  }
  const watch = (from: Socket, to: Socket): void => {
    sockets.add(from)
    from.on('error', () => null)
    from.on('close', () => {
      sockets.delete(from)
      to.destroy()
    })
  }
  const relay = createServer({ noDelay: true }, (client) => {
    if (isCutOff) return void client.destroy()
    const upstream = connect({ port, host: '127.0.0.1', noDelay: true })
    watch(client, upstream)
    watch(upstream, client)
    pipeAtRate(client, upstream)
    upstream.pipe(client)
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void relay.close())
  return {
    url: `https://127.0.0.1:${(relay.address() as AddressInfo).port}`,
    limitRate: (value) => (bytesPerSecond = value),
    cutOff: (value) => {
      isCutOff = value
      for (const socket of sockets) socket.destroy()
    },
  }
}

async function createMachine({ root, spawn: spawnProgram }: Cluster, name: string): Promise<Member> {
  const [raftPort, workerPort] = [await freePort(), await freePort()]
  const own = { NODE_NAME: name, RAFT_PORT: `${raftPort}`, WORKER_PORT: `${workerPort}` }
  const { askMember } = await importBuilt<{
    readonly askMember: <Answer>(socketPath: string, args: string[]) => Promise<Answer>
  }>('admin-client')
  const member: Member = {
    ...(await startRelay(raftPort)),
    name,
    serverUrl: `https://127.0.0.1:${workerPort}`,
    directory: join(root, 'data', name),
    keyFile: join(root, `${name}.key`),
    nodeId: '',
    isReady: false,
    run: async (args, settings) => {
      const run = spawnProgram(args, { ...own, ...settings })
      if ((await run.exited) !== 0) throw new Error(run.output())
      return run.output().trim()
    },
    start: async (settings, program = 'member') => {
      const run = spawnProgram([program], { ...own, ...settings })
      member.process = run
      run.child.on('exit', () => (member.isReady = false))
      member.nodeId = await run.printed(/member (\w+) is ready/)
      member.isReady = true
    },
    kill: async (signal = 'SIGKILL') => {
      member.isReady = false
      member.process!.child.kill(signal)
      return await member.process!.exited
    },
    ask: async (...args) => await askMember(join(member.directory, 'admin.sock'), args),
    put: async (secret, value = 'value') => await member.ask('put', secret, 'pay', btoa(value)),
    secretNames: async () => (await member.ask('secrets')).map(firstWord),
  }
  writeFileSync(member.keyFile, generateUnlockKey(), { mode: 0o600 })
  return member
}

export const firstWord = (line: string): string => line.split(' ')[0]!

export const readKey = (member: Member): string => readFileSync(member.keyFile, 'utf8')

/** Repeats a call that may fail during an election. */
export async function untilResolved<Result>(what: string, call: () => Promise<Result>): Promise<Result> {
  return await until(what, async () => await call().catch(() => null))
}

/** A cluster without members. Its processes end with the test, and a failed test shows their output. */
export function createCluster(): Cluster {
  const runs: Run[] = []
  const root = tempDir()
  const members: Member[] = []
  const running = (): Member[] => members.filter(({ isReady }) => isReady)
  onTestFinished(async () => {
    // A worker wipes its files only if it may stop in good order.
    for (const { child } of runs) child.kill(child.spawnargs[1]!.endsWith('worker.js') ? 'SIGTERM' : 'SIGKILL')
    await Promise.all(runs.map(async ({ exited }) => await exited))
  })
  onTestFailed(() => {
    for (const run of runs) console.error(`${run.child.pid}: ${run.output().replaceAll(/^\{.*\n/gm, '')}`)
  })
  const cluster: Cluster = {
    root,
    members,
    spawn: (args, settings = {}) => {
      runs.push(startRun(root, args, settings))
      return runs.at(-1)!
    },
    machine: async (name) => await createMachine(cluster, name),
    add: async (name, settings) => {
      const member = await cluster.machine(name)
      const [host] = running()
      if (host === undefined) await member.run(['setup', 'found', member.url], settings)
      else await member.run(['setup', 'join', member.url, host.url], { JOIN_TOKEN: await createToken(host, 'member') })
      await member.start()
      members.push(member)
      return member
    },
    byRole: async () =>
      await until('an election', async () => {
        const line = (await running()[0]!.ask('members')).find((text) => text.includes(' leader up'))
        const leader = running().find(({ nodeId }) => line?.startsWith(nodeId) === true)
        if (leader === undefined) return null
        return [leader, ...running().filter((member) => member !== leader)] as [Member, Member, Member]
      }),
    restartAll: async (settings) => {
      await Promise.all(members.map(async (member) => await member.kill()))
      await Promise.all(members.map(async (member) => await member.start(settings)))
    },
  }
  return cluster
}

/** Starts the members `a`, `b` and `c`. The settings are those of the founding. */
export async function startCluster(settings?: Settings): Promise<Cluster> {
  const cluster = createCluster()
  for (const name of ['a', 'b', 'c']) await cluster.add(name, settings)
  return cluster
}

export async function createToken(member: Member, kind: 'member' | 'worker' = 'worker'): Promise<string> {
  const [token] = await member.ask(...(kind === 'member' ? ['member-token'] : ['worker-token', 'pay']))
  return token!
}

/** Starts `worker.ts`, and lets it run a task with this secret. */
export async function startWorker(
  cluster: Cluster,
  servers: readonly Member[],
  secret: string,
): Promise<Run & { readonly nodeId: string; readonly hasValue: (value: string) => Promise<void> }> {
  const host = servers.find(({ isReady }) => isReady)!
  const SERVER_URLS = servers.map(({ serverUrl }) => serverUrl).join()
  const run = cluster.spawn(['worker'], { SERVER_URLS, JOIN_TOKEN: await createToken(host) })
  const nodeId = await run.printed(/worker (\w+) is ready/)
  await host.ask('grant', 'api', nodeId, secret)
  const file = join(await run.printed(/has its secrets in (.+)\n/), secret)
  const hasValue = async (value: string): Promise<void> =>
    await expect.poll(() => readFileSync(file, 'utf8'), { timeout: 60_000 }).toBe(value)
  return { ...run, nodeId, hasValue }
}
