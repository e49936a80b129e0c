// Starts the job runner's processes in a temporary directory.

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { waitFor } from './checks.ts'
import type { WorkerNews, WorkerOrder } from './watched-worker.ts'

export interface DemoServer {
  readonly port: string
  readonly url: string
  readonly child: ChildProcess
}

export interface DemoWorker {
  readonly name: string
  readonly nodeId: string
  /** The newest value of each field. */
  readonly news: WorkerNews
  readonly order: (order: WorkerOrder) => void
}

// A block locks its directory with a socket, and the temporary directory of a Mac is too long for the path of one.
const parentDirectory = process.platform === 'darwin' ? '/tmp' : tmpdir()
export const workDirectory = mkdtempSync(join(parentDirectory, 'lw-demo-'))
const errorOutputs = new Map<ChildProcess, string>()

const isRunning = (child: ChildProcess): boolean => child.exitCode === null && child.signalCode === null
const errorOutputOf = (child: ChildProcess): string => errorOutputs.get(child) ?? ''
export const allErrorOutput = (): string => [...errorOutputs.values()].join('')

function startProcess(file: string, settings: Record<string, string>): ChildProcess {
  const env = { ...process.env, ...settings }
  const child = fork(join(import.meta.dirname, file), {
    cwd: workDirectory,
    env,
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
  })
  errorOutputs.set(child, '')
  child.stderr?.on('data', (chunk: Buffer) => errorOutputs.set(child, errorOutputOf(child) + chunk.toString()))
  return child
}

async function waitForStart(name: string, child: ChildProcess, read: () => string | undefined): Promise<string> {
  return await waitFor(name, () => {
    if (!isRunning(child)) throw new Error(`${name} did not start`)
    return read()
  })
}

export async function startServer(wantedPort = '0'): Promise<DemoServer> {
  const settings = { LISTEN_ADDRESS: '127.0.0.1', PORT: wantedPort, UNLOCK_KEY_FILE: 'unlock.key' }
  const child = startProcess('../job-runner/server.js', settings)
  const port = await waitForStart(
    'the server',
    child,
    () => /listening on port (\d+)\n/.exec(errorOutputOf(child))?.[1],
  )
  return { port, url: `https://127.0.0.1:${port}`, child }
}

export async function startWorker(name: string, settings: Record<string, string>): Promise<DemoWorker> {
  const child = startProcess('watched-worker.js', { ...settings, NODE_NAME: name })
  const news: WorkerNews = {}
  child.on('message', (message) => Object.assign(news, message))
  const nodeId = await waitForStart(name, child, () => news.nodeId)
  return { name, nodeId, news, order: (order) => child.send(order) }
}

/** Starts the unchanged worker of examples/signed-jobs. */
export function startCheckingWorker(name: string, settings: Record<string, string>): ChildProcess {
  const directories = { NODE_NAME: name, READER_DIRECTORY: `reader-${name}` }
  return startProcess('../signed-jobs/worker.js', { ...settings, ...directories })
}

export async function stopProcess(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (!isRunning(child)) return
  const timer = setTimeout(() => child.kill('SIGKILL'), 15_000)
  child.kill(signal)
  await once(child, 'exit')
  clearTimeout(timer)
}

export async function stopAllProcesses(): Promise<void> {
  await Promise.all([...errorOutputs.keys()].map(async (child) => await stopProcess(child, 'SIGTERM')))
}

export async function cleanUp(): Promise<void> {
  // After Ctrl-C, a step may still start a process.
  while ([...errorOutputs.keys()].some(isRunning)) await stopAllProcesses()
  rmSync(workDirectory, { recursive: true, force: true, maxRetries: 5 })
}
