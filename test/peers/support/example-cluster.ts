import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { CaNode } from 'leastwise/identity/node'
import { onTestFinished } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { freePort } from './free-port.ts'

/** The answer of the example to a command. */
export interface Answer {
  readonly error?: string
  readonly token?: string
  readonly trustBundle?: string
  readonly root: string
  readonly nextRoot: string | null
  readonly nodes: readonly CaNode[]
}

/** A process of `grpc-host.mjs`, which can be started again. */
export interface ExampleProcess {
  /** The output since the last start. */
  readonly lines: () => readonly string[]
  readonly isRunning: () => boolean
  readonly start: (env?: Readonly<Record<string, string>>) => void
  readonly kill: () => Promise<void>
  /** Waits for a line from the position `from` on. Returns null if the process ends first. */
  readonly line: (pattern: RegExp, from?: number) => Promise<RegExpExecArray | null>
  /** Sends a command. Returns null if the process ends without an answer. */
  readonly ask: (command: string) => Promise<Answer | null>
}

function exampleProcess(args: readonly string[], firstEnv: Readonly<Record<string, string>>): ExampleProcess {
  const launch = (env: Readonly<Record<string, string>>) => {
    const child = spawn(process.execPath, args, { env })
    const run = { child, env, lines: [] as string[], isRunning: true, closed: once(child, 'close') }
    child.on('close', () => (run.isRunning = false))
    child.stdin.on('error', () => undefined)
    for (const input of [child.stdout, child.stderr]) createInterface(input).on('line', (text) => run.lines.push(text))
    return run
  }
  let current = launch(firstEnv)
  const kill = async (): Promise<void> => {
    current.child.kill('SIGKILL')
    await current.closed
  }
  onTestFinished(kill)
  const line: ExampleProcess['line'] = async (pattern, from = 0) => {
    const run = current
    const find = () => run.lines.slice(from).find((text) => pattern.test(text))
    await until(String(pattern), () => find() !== undefined || !run.isRunning).catch((error: unknown) => {
      throw new Error(`${String(error)} in ${args.slice(1).join(' ')}:\n${run.lines.join('\n')}`)
    })
    return pattern.exec(find() ?? '')
  }
  return {
    lines: () => current.lines,
    isRunning: () => current.isRunning,
    start: (env) => {
      current = launch({ ...current.env, ...env })
    },
    kill,
    line,
    ask: async (command) => {
      current.child.stdin.write(`${command}\n`)
      const answer = await line(/^\{".*\}$/, current.lines.length)
      return answer === null ? null : (JSON.parse(answer[0]) as Answer)
    },
  }
}

export interface ExampleCluster {
  readonly managers: readonly [ExampleProcess, ExampleProcess]
  /** Starts a worker in a new directory. It calls the manager with the index `first` first. */
  readonly startWorker: (invitation: Answer, first: number) => ExampleProcess
}

/** Starts two managers at the same time on one database. */
export async function startExample(built: string, env: Readonly<Record<string, string>>): Promise<ExampleCluster> {
  const [main, root] = [join(built, 'main.mjs'), tempDir()]
  const ports = [await freePort(), await freePort()] as const
  const startManager = (port: number): ExampleProcess =>
    exampleProcess([main, 'manager', join(root, `manager-${port}`), '127.0.0.1', String(port)], env)
  let count = 0
  return {
    managers: [startManager(ports[0]), startManager(ports[1])],
    startWorker: (invitation, first) => {
      const targets = (first === 0 ? ports : ports.toReversed()).map((port) => `127.0.0.1:${port}`)
      const args = [main, 'worker', join(root, `worker-${(count += 1)}`), ...targets]
      return exampleProcess(args, { INVITATION: JSON.stringify(invitation) })
    },
  }
}

/** Waits until a manager listens, and returns its node id. */
export async function listening(manager: ExampleProcess): Promise<string> {
  const found = await manager.line(/^manager (\w+) listens$/)
  if (found === null) throw new Error(`the manager has ended:\n${manager.lines().join('\n')}`)
  return found[1]!
}

/** Sends a command that must succeed. */
export async function command(to: ExampleProcess, text: string): Promise<Answer> {
  const answer = await to.ask(text)
  if (answer === null || answer.error !== undefined) throw new Error(`${text} has failed:\n${to.lines().join('\n')}`)
  return answer
}

/** Waits until a worker has joined, and returns its node id. Returns null if the worker ends first. */
export const joined = async (worker: ExampleProcess): Promise<string | null> =>
  (await worker.line(/^(?:worker|manager) (\w+) trusts/))?.[1] ?? null

/** Waits until the last report of a worker begins with this text. */
export async function reports(worker: ExampleProcess, report: string): Promise<void> {
  const last = (): string => worker.lines().findLast((text) => text.includes(' trusts ')) ?? ''
  await until(report, () => last().startsWith(report)).catch((error: unknown) => {
    throw new Error(`${String(error)}:\n${worker.lines().join('\n')}`)
  })
}

/** Waits until no root rotation is under way, and returns the status. */
export const rotated = async (manager: ExampleProcess): Promise<Answer> =>
  await until('the end of the rotation', async () => {
    const status = await command(manager, 'status')
    return status.nextRoot === null && status
  })
