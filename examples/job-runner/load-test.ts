// Sends many jobs through the real routes, scheduler and storage, and fails if a cost still grows in the second half.
// The workers join and report over HTTPS, but start no program. With --deliver, they also fetch each job into a tmpfs,
// which takes much longer. All run in this process.
//
//   node --expose-gc load-test.ts [--deliver] [JOBS]

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { generateUnlockKey, memoryStore, openIdentity } from 'leastwise/identity/node'
import { receiveSecrets } from 'leastwise/secrets/node'
import { openCluster } from './cluster.ts'
import { type Call, createClient } from './http.ts'
import type { Result } from './jobs.ts'
import { ADMIN_ZONE } from './presence.ts'
import { createServer } from './routes.ts'
import { runJob } from './run-job.ts'
import { reconcile } from './scheduler.ts'

const PARTS = 10
const WORKERS = 8
const MAX_UNFINISHED_JOBS = 64
const OUTPUT_BYTES = 13_000
const MAX_GROWTH = 1.25

/** The costs of one part of the run. The resident memory and the disk are the highest values in it. */
type Costs = Record<'heap MB' | 'resident MB' | 'disk MB' | 'CPU ms a job', number>

const { values, positionals } = parseArgs({ options: { deliver: { type: 'boolean' } }, allowPositionals: true })
const jobsPerPart = Number(positionals[0] ?? 50_000) / PARTS
if (!Number.isInteger(jobsPerPart) || jobsPerPart < 1) throw new Error(`JOBS must be a multiple of ${PARTS}`)
const collectGarbage = globalThis.gc
if (!collectGarbage) throw new Error('start node with --expose-gc')

const home = mkdtempSync('load-test-')
process.on('exit', () => rmSync(home, { recursive: true, force: true, maxRetries: 5 }))
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => process.exit(1))

const cluster = await openCluster({
  storageOf: (block) => ({ directory: join(home, block) }),
  unlockKey: generateUnlockKey(),
  offlineAfterMs: 10_000,
  onEvent: (event) => JSON.stringify(event),
})
const server = createServer(cluster).listen(0, '127.0.0.1')
await once(server, 'listening')
const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`

const callsByWorker = new Map<string, Call>()
let submittedJobs = 0
let finishedJobs = 0

async function joinZone(zone: string) {
  const { token } = await cluster.tokens.create({ role: 'worker', zone })
  const identity = await openIdentity({ store: memoryStore(), url, token })
  return { identity, call: createClient(identity, url) }
}

async function standInForProgram(): Promise<Result> {
  finishedJobs += 1
  return { exitCode: 0, output: randomBytes(OUTPUT_BYTES / 2).toString('hex') }
}

async function startWorker(): Promise<void> {
  const { identity, call } = await joinZone('build')
  await call('/heartbeat')
  callsByWorker.set(identity.nodeId, call)
  if (values.deliver) void receiveSecrets({ identity, run: (task) => runJob(task, call, standInForProgram) })
}

async function reportResults(): Promise<void> {
  const grants = await cluster.secrets.grants()
  const reports = grants.map(async ({ taskId, nodeId }) => {
    const [id, attempt] = taskId.split('.')
    await callsByWorker.get(nodeId)!('/result', { id, attempt: Number(attempt), ...(await standInForProgram()) })
  })
  await Promise.all(reports)
}

function storedMegabytes(): number {
  let bytes = 0
  for (const name of readdirSync(home, { recursive: true, encoding: 'utf8' })) {
    bytes += statSync(join(home, name), { throwIfNoEntry: false })?.size ?? 0
  }
  return bytes / 1e6
}

async function runPart(admin: Call): Promise<Costs> {
  const cpuBefore = process.cpuUsage()
  const lastJob = submittedJobs + jobsPerPart
  let residentPeak = 0
  let diskPeak = 0
  while (finishedJobs < lastJob) {
    const room = Math.min(lastJob, finishedJobs + MAX_UNFINISHED_JOBS) - submittedJobs
    submittedJobs += room
    await Promise.all(Array.from({ length: room }, () => admin('/submit', { zone: 'build', command: 'make' })))
    await reconcile(cluster)
    if (values.deliver) await sleep(100)
    else await reportResults()
    residentPeak = Math.max(residentPeak, process.memoryUsage.rss() / 1e6)
    diskPeak = Math.max(diskPeak, storedMegabytes())
  }
  const { user, system } = process.cpuUsage(cpuBefore)
  collectGarbage!()
  return {
    'heap MB': process.memoryUsage().heapUsed / 1e6,
    'resident MB': residentPeak,
    'disk MB': diskPeak,
    'CPU ms a job': (user + system) / 1000 / jobsPerPart,
  }
}

/** Compares the last two parts with the first two of the second half. A single part may lack a snapshot. */
function growthOf(parts: Costs[], name: keyof Costs): number {
  const secondHalf = parts.slice(PARTS / 2).map((costs) => costs[name])
  return Math.max(...secondHalf.slice(-2)) / Math.max(...secondHalf.slice(0, 2))
}

const admin = await joinZone(ADMIN_ZONE)
for (let count = 0; count < WORKERS; count += 1) await startWorker()

const parts: Costs[] = []
while (parts.length < PARTS) {
  const costs = await runPart(admin.call)
  parts.push(costs)
  const figures = Object.entries(costs).map(([name, value]) => `${value.toFixed(1)} ${name}`)
  console.log(`${submittedJobs} jobs: ${figures.join(', ')}`)
}

let isLevel = true
for (const name of Object.keys(parts[0]!) as (keyof Costs)[]) {
  const growth = growthOf(parts, name)
  console.log(`${name}: ${growth.toFixed(2)} times as much at the end as after the first half`)
  if (growth > MAX_GROWTH) isLevel = false
}
process.exit(isLevel ? 0 : 1)
