// The server of the tests. It has the CA and the unlock key, and sends what it likes to real workers.

import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import type { AddressInfo } from 'node:net'
import { extname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { generateUnlockKey, memoryStore } from 'leastwise/identity/node'
import { openCluster } from '../job-runner/cluster.ts'
import { JOB_FILE, type Result } from '../job-runner/jobs.ts'
import { createServer } from '../job-runner/routes.ts'
import { openSignedFiles } from './signed-files.ts'
import type { Publication } from './signing.ts'

const WORKER = join(import.meta.dirname, `worker${extname(import.meta.filename)}`)
const PATIENCE_MS = 60_000

async function until<Value>(what: () => string, find: () => Value | Promise<Value>): Promise<NonNullable<Value>> {
  const deadline = performance.now() + PATIENCE_MS
  while (performance.now() < deadline) {
    const value = await find()
    if (value) return value
    await sleep(25)
  }
  throw new Error(`waited in vain for ${what()}`)
}

/** The workers have their directories in `home`. */
export async function startDishonestServer(home: string) {
  const unlockKey = generateUnlockKey()
  const cluster = await openCluster({ storageOf: () => ({ store: memoryStore() }), unlockKey, offlineAfterMs: 600_000 })
  const signedFiles = await openSignedFiles({ store: memoryStore(), unlockKey })
  const honestRoute = signedFiles.routes.worker!['/signed']!
  /** A test sets `answer` to replace each signed file. */
  const lies: { answer?: () => unknown } = {}
  const route: typeof honestRoute = (...request) => (lies.answer ?? honestRoute)(...request)
  const server = createServer(cluster, { worker: { '/signed': route } }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const workerStops: (() => Promise<void>)[] = []

  async function serve({ files, sealed }: Publication): Promise<void> {
    await signedFiles.replace(files)
    for (const { name, value } of sealed) await cluster.secrets.put(name, value)
  }

  /** Grants a job past the scheduler and its checks. `values` replaces or adds files. */
  async function grant(nodeId: string, fields: object, values: Record<string, string> = {}): Promise<string> {
    const id = randomBytes(8).toString('hex')
    const job = { id, zone: 'pay', attempt: 1, nodeId, command: '', limitSeconds: 600, secretNames: [], ...fields }
    await cluster.jobs.append({ type: 'submitted', job })
    const files: Record<string, string> = { card: 'card', bank: 'bank' }
    for (const [file, value] of Object.entries({ [JOB_FILE]: JSON.stringify(job), ...values })) {
      files[file] = `${id}.${file}`
      await cluster.secrets.put(`${id}.${file}`, value)
    }
    await cluster.secrets.grant({ taskId: `${id}.1`, nodeId, files })
    return id
  }

  async function isOnline(nodeId: string): Promise<boolean> {
    const workers = await cluster.presence.listWorkers()
    return workers.some((worker) => worker.nodeId === nodeId && worker.state === 'online')
  }

  /** `zone` is what the server writes into the worker's certificate. */
  async function startWorker(name: string, readerKey: string, zone = 'pay') {
    await mkdir(`${home}/reader-${name}`, { recursive: true, mode: 0o700 })
    await writeFile(`${home}/reader-${name}/reader.key`, readerKey, { mode: 0o600 })
    const { token } = await cluster.tokens.create({ role: 'worker', zone })
    const env = { ...process.env, SERVER_URL: url, JOIN_TOKEN: token, NODE_NAME: name }
    const child = spawn(process.execPath, [WORKER], { cwd: home, env })
    const exited = once(child, 'exit')
    let log = ''
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (log += chunk))

    async function stop(): Promise<void> {
      child.kill()
      await exited
    }
    workerStops.push(stop)

    const waitForLog = (pattern: RegExp) =>
      until(
        () => `${pattern} in:\n${log}`,
        () => pattern.exec(log),
      )
    const resultOf = (id: string) =>
      until(
        () => `a result after:\n${log}`,
        () => cluster.jobs.state.get(id)?.result,
      )
    const [nodeId] = await waitForLog(/^\w+(?= is in the zone)/m)
    // Before its first heartbeat, a new worker gives up all tasks that it has.
    await until(
      () => 'a heartbeat',
      () => isOnline(nodeId),
    )
    const send = (fields: object, values?: Record<string, string>) => grant(nodeId, fields, values)
    const run = async (fields: object, values?: Record<string, string>): Promise<Result> =>
      await resultOf(await send(fields, values))
    return { nodeId, send, resultOf, run, stop, waitForLog, log: () => log }
  }

  async function close(): Promise<void> {
    for (const stop of workerStops) await stop()
    server.close().closeAllConnections()
    await signedFiles.close()
    await cluster.close()
  }

  return { cluster, lies, serve, startWorker, close }
}
