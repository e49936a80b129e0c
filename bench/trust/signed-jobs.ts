import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { get } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { clearWrapper } from '@leastwise/mtls/key-file/key-file.ts'
import { type Identity, memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets, receiveSecrets, type StartingTask } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import type { MetadataSource } from 'leastwise/trust'
import { createAgeKey, createPublisher, openWorkCheck, type WorkCheck } from 'leastwise/trust/node'
import { rotated, summarize } from '../harness.ts'
import type { Area } from '../row.ts'

const JOB = 'a signed job with a sealed secret'
const VERSUS = 'CPU time of a plain job'
const KINDS = ['plain', 'signed'] as const
type Kind = (typeof KINDS)[number]

const VALUE = 'v'.repeat(64)
/** The program fails unless it has got the value. */
const SCRIPT = `test "$(cat "$LEASTWISE_SECRETS_DIR/key")" = ${VALUE}`
const WORK = { command: ['sh', '-c', SCRIPT], sealed: { key: 'key' } }
/** The kernel counts the time of ended children in steps of 10 ms, so a round needs many jobs. */
const JOBS_PER_ROUND = 20
const MS_PER_TICK = 10

/** The CPU time of this process, which is both server and worker, and of the programs that it has waited for. */
function cpuMsWithChildren(): number {
  const { user, system } = process.cpuUsage()
  const [, afterName = ''] = readFileSync('/proc/self/stat', 'utf8').split(') ')
  const [childrenUser = 0, childrenSystem = 0] = afterName.split(' ').slice(13, 15).map(Number)
  return (user + system) / 1000 + (childrenUser + childrenSystem) * MS_PER_TICK
}

async function signJob(directory: string) {
  const publisher = await createPublisher({ directory, wrapper: clearWrapper })
  await publisher.createZone({ zone: 'pay', rescue: (await createAgeKey()).recipient })
  const readerKey = await publisher.addReader({ zone: 'pay', name: 'pool' })
  const sealedFile = await publisher.seal({ zone: 'pay', name: 'key', value: VALUE })
  await publisher.sign({ job: { ...WORK, zone: 'pay' } })
  return { readerKey, sealedFile }
}

/** Each check asks the server for the metadata over mutual TLS, as the worker of the example does. */
const serverSource = (identity: Identity, url: string): MetadataSource => ({
  fetch: async (name) => {
    const request = get(`${url}/${name}`, identity.clientOptions({ role: 'manager' }))
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    const body = await buffer(response)
    return response.statusCode === 200 ? body : null
  },
})

const serveFilesOf = (directory: string) => (request: IncomingMessage, response: ServerResponse) =>
  void readFile(join(directory, request.url ?? '')).then(
    (file) => response.end(file),
    () => response.writeHead(404).end(),
  )

async function runJob({ check }: WorkCheck, task: StartingTask): Promise<unknown> {
  if (task.taskId.startsWith('plain')) return await task.start('sh', ['-c', SCRIPT])
  const { files } = await check(WORK, new Map([['key', await readFile(`${task.directory}/key`)]]))
  return await task.start('sh', ['-c', SCRIPT], { files })
}

/** Yields the CPU time of one job of each kind, for each round. Jobs run one by one, so no two share a refresh. */
async function* measureRounds(directory: string, rounds: number): AsyncGenerator<Record<Kind, number>> {
  const { readerKey, sealedFile } = await signJob(join(directory, 'trust'))
  let onEnd: (state: string) => void = () => undefined
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
  await using ca = await openCa(shared)
  await using tokens = await openJoinTokens({ ...shared, trustBundle: ca.trustBundle })
  await using secrets = await openSecrets({
    ...shared,
    ca,
    onEvent: (event) => event.event === 'task-ended' && onEnd(event.state),
  })
  await secrets.put('plain', VALUE)
  await secrets.put('signed', sealedFile)
  await using serverIdentity = await openIdentity({ store: memoryStore(), ca })
  const server = serverIdentity.serveHttps({ tokens, secrets }, serveFilesOf(join(directory, 'trust/public')))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const { token } = await tokens.create({ role: 'worker', zone: 'pay' })
  await using identity = await openIdentity({ store: memoryStore(), url, token })
  const source = serverSource(identity, url)
  await using workCheck = await openWorkCheck({ readerKey, directory: join(directory, 'worker'), source })
  const stop = new AbortController()
  const onError = (error: Error): void => onEnd(error.message)
  const worker = receiveSecrets({ identity, run: (task) => runJob(workCheck, task), onError, signal: stop.signal })

  let count = 0
  const measure = async (kind: Kind): Promise<number> => {
    const before = cpuMsWithChildren()
    for (let job = 0; job < JOBS_PER_ROUND; job += 1) {
      const ended = new Promise<string>((resolve) => (onEnd = resolve))
      await secrets.grant({ taskId: `${kind}-${(count += 1)}`, nodeId: identity.nodeId, files: { key: kind } })
      const state = await ended
      if (state !== 'complete') throw new Error(`a ${kind} job has not completed: ${state}`)
    }
    return (cpuMsWithChildren() - before) / JOBS_PER_ROUND
  }
  try {
    for (const kind of KINDS) await measure(kind)
    for (let round = 0; round < rounds; round += 1) {
      const costs = { plain: 0, signed: 0 }
      for (const kind of rotated(KINDS, round)) costs[kind] = await measure(kind)
      yield costs
    }
  } finally {
    stop.abort()
    await worker
    server.close().closeAllConnections()
  }
}

/** What the check of a job and its sealed secret add to the whole way of a job, from its grant to its reported end. */
export const signedJobs: Area = async function* ({ rounds }) {
  if (process.platform !== 'linux') {
    yield { job: JOB, versus: VERSUS, absent: 'only Linux can isolate a program' }
    return
  }
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-bench-'))
  const costs: Record<Kind, number>[] = []
  try {
    for await (const round of measureRounds(directory, rounds)) costs.push(round)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
  for (const kind of KINDS) {
    const cost = summarize(costs.map((round) => round[kind]))
    yield { job: `a ${kind} job with one secret`, versus: 'CPU time', value: cost.median, unit: 'ms', ...cost }
  }
  const ratio = summarize(costs.map(({ plain, signed }) => signed / plain))
  yield { job: JOB, versus: VERSUS, value: ratio.median, unit: 'times', atMost: 1.3, ...ratio }
}
