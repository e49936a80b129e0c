import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '@leastwise/bench/free-port'
import { rotated, summarize } from '@leastwise/bench/harness'
import { openConnection, postOf } from '@leastwise/bench/http-load'
import { REQUESTS, turns } from '@leastwise/bench/identity/fixture'
import { cpuMs } from '@leastwise/bench/process-use'
import type { Area } from '@leastwise/bench/row'
import { type Csr, createCsr } from 'leastwise/identity'
import { createNodeKey, systemClock, systemRandom } from 'leastwise/identity/node'
import { connectManager } from 'leastwise/operator'
import type { AskForTaskIdentity, Worker } from 'leastwise/swarm'
import { joinCluster, runAgent } from 'leastwise/swarm/node'

// Both servers verify a request for a P-256 key, authorize the caller, and sign a certificate with a SPIFFE ID. The
// manager is asked over mutual TLS. Vault is asked without TLS, and stores no certificate, which is its cheapest way.

const JOB = "a task's certificate: processor time of the server"
const VERSUS = "Vault's PKI"
const CALLERS = 16
/** A manager answers this many requests for one file at once. */
const REQUESTS_PER_TASK = 10
const VAULT_TOKEN = 'the-root-token'
const START_MS = 30_000

interface Server {
  readonly pid: number
  readonly issue: (caller: number) => Promise<void>
}

/** The processes and the connections of a run. */
interface Run {
  readonly start: (program: string, ...args: readonly string[]) => ChildProcess
  readonly directory: string
  readonly nextCsr: () => Csr
  readonly signal: AbortSignal
}

const never = async (): Promise<never> => await new Promise(() => undefined)

/** Joins as a worker that only asks for identities. */
async function connectWorker(address: string, token: string, signal: AbortSignal) {
  const world = { clock: systemClock, random: systemRandom, signal }
  const credentials = await joinCluster({ addresses: [address], token, ...world })
  const labels = { 'leastwise.abilities': 'worker programs' }
  const machine = { hostname: 'bench', architecture: '', os: '', nanoCpus: 0, memoryBytes: 0, engineVersion: '' }
  const ask = await new Promise<AskForTaskIdentity | undefined>((resolve, reject) => {
    const worker: Worker = {
      applyAssignments: () => Promise.resolve(),
      taskStatuses: () => ({ [Symbol.asyncIterator]: () => ({ next: never }) }),
      onSession: (_askForSecrets, askForIdentity) => {
        resolve(askForIdentity)
      },
    }
    const description = { ...machine, labels, plugins: [], tls: null }
    const saving = { saveCredentials: () => Promise.resolve(), saveManagers: () => Promise.resolve() }
    const follow = async (): Promise<void> => {
      for await (const { type } of runAgent({
        credentials,
        managers: [address],
        description,
        worker,
        ...saving,
        ...world,
      }))
        if (type === 'disconnected') throw new Error('the worker has no session')
    }
    follow().catch(reject)
  })
  return { nodeId: credentials.nodeId, ask: ask! }
}

async function startManager({ start, directory, nextCsr, signal }: Run, certificates: number): Promise<Server> {
  const child = start(process.execPath, join(import.meta.dirname, 'tasks-manager.js'), directory)
  const [address] = (await Promise.race([once(createInterface(child.stdout!), 'line'), once(child, 'exit')])) as [
    string,
  ]
  await using manager = await connectManager({ directory })
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
  const { nodeId, ask } = await connectWorker(address, token, signal)
  const task = { nodeId, service: 'shop', command: ['true'], identity: { certificate: 'svid.pem' } }
  const ids: string[] = []
  while (ids.length * REQUESTS_PER_TASK < certificates)
    ids.push(...(await Promise.all(Array.from({ length: CALLERS }, async () => (await manager.tasks.create(task)).id))))
  const nextId = turns(ids)
  return {
    pid: child.pid ?? 0,
    issue: async () => {
      const answer = await ask({ taskId: nextId(), file: 'svid.pem', csr: nextCsr().der }, { signal })
      if ('refusal' in answer) throw new Error(`the manager has refused: ${answer.refusal}`)
    },
  }
}

async function startVault({ start, nextCsr }: Run): Promise<Server> {
  const port = await freePort()
  const dev = ['-dev', `-dev-root-token-id=${VAULT_TOKEN}`, '-dev-no-store-token', '-log-level=error']
  const child = start('vault', 'server', ...dev, `-dev-listen-address=127.0.0.1:${port}`)
  child.stdout?.resume()
  const post = async (path: string, body: object) => {
    const headers = { 'x-vault-token': VAULT_TOKEN }
    const answer = await fetch(`http://127.0.0.1:${port}/v1/${path}`, {
      method: 'POST',
      headers,
      body: JSON.stringify(body),
    })
    if (!answer.ok) throw new Error(`Vault has refused ${path}: ${await answer.text()}`)
    return await answer.text()
  }
  for (const end = performance.now() + START_MS; ;) {
    const failure = await post('sys/mounts/pki', { type: 'pki' }).then(
      () => null,
      (error: unknown) => error as Error,
    )
    if (failure === null) break
    if (performance.now() > end) throw failure
    await sleep(100)
  }
  const curve = { key_type: 'ec', key_bits: 256 }
  const names = { common_name: 'shop.api', uri_sans: 'spiffe://prod.example/zone/api/service/shop' }
  await post('pki/root/generate/internal', { ...curve, common_name: 'tasks', ttl: '24h' })
  const allowed = {
    allow_any_name: true,
    allowed_uri_sans: names.uri_sans,
    use_csr_common_name: false,
    use_csr_sans: false,
  }
  await post('pki/roles/shop', { ...curve, ...allowed, no_store: true, ttl: '1h' })
  const connections = await Promise.all(Array.from({ length: CALLERS }, async () => await openConnection(port)))
  return {
    pid: child.pid ?? 0,
    issue: async (caller) => {
      const request = JSON.stringify({ ...names, csr: nextCsr().pem })
      const { status, body } = await connections[caller]!.ask(
        postOf('/v1/pki/sign/shop', request, `x-vault-token: ${VAULT_TOKEN}\r\n`),
      )
      if (status !== 200 || !body.includes('BEGIN CERTIFICATE')) throw new Error(`Vault has refused: ${body}`)
    },
  }
}

/** Returns the server's processor time for one certificate, in milliseconds. */
async function costOf({ pid, issue }: Server, perCaller: number): Promise<number> {
  const before = cpuMs(pid) ?? Number.NaN
  await Promise.all(
    Array.from({ length: CALLERS }, async (_, caller) => {
      for (let sent = 0; sent < perCaller; sent += 1) await issue(caller)
    }),
  )
  return ((cpuMs(pid) ?? Number.NaN) - before) / (CALLERS * perCaller)
}

/** The processor time of a whole manager for the certificate of a task, as a share of Vault's. */
export const svid: Area = async function* ({ rounds, sliceMs, warmUpMs }) {
  if (spawnSync('vault', ['version']).status !== 0 || cpuMs(process.pid) === null) {
    yield { job: JOB, versus: VERSUS, absent: 'it needs Linux, and vault on the PATH: conda-forge has it' }
    return
  }
  const csrs = await Promise.all(Array.from({ length: REQUESTS }, async () => await createCsr(createNodeKey())))
  const [children, over] = [[] as ChildProcess[], new AbortController()]
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-bench-'))
  const start: Run['start'] = (program, ...args) => {
    const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'ignore'] })
    children.push(child)
    return child
  }
  const [perRound, warmUp] = [Math.ceil(sliceMs / 8), warmUpMs]
  try {
    const run = { start, directory, nextCsr: turns(csrs), signal: over.signal }
    const servers = [await startManager(run, CALLERS * (warmUp + rounds * perRound)), await startVault(run)]
    for (const server of servers) await costOf(server, warmUp)
    const costs = new Map<Server, number[]>(servers.map((server) => [server, []]))
    for (let round = 0; round < rounds; round += 1)
      for (const server of rotated(servers, round)) costs.get(server)!.push(await costOf(server, perRound))
    const [ours, theirs] = [...costs.values()] as [number[], number[]]
    const { median, spread } = summarize(ours.map((cost, round) => cost / theirs[round]!))
    const versus = `${VERSUS}: ${summarize(ours).median.toFixed(2)} ms beside ${summarize(theirs).median.toFixed(2)} ms`
    yield { job: JOB, versus, value: median, median, spread, unit: "of Vault's", atMost: 0.7 }
  } finally {
    over.abort()
    for (const child of children) child.kill('SIGKILL')
    rmSync(directory, { recursive: true, force: true })
  }
}
