import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { Job, Result } from '../job-runner/jobs.ts'
import { expectRefusal, waitFor } from './checks.ts'
import type { Demo } from './identity-steps.ts'
import { printCall, printFact } from './print.ts'
import type { DemoWorker } from './processes.ts'

export const FIRST_PASSWORD = `first-${randomBytes(4).toString('hex')}`
export const SECOND_PASSWORD = `second-${randomBytes(4).toString('hex')}`

const INSPECT_FILE =
  'file=$LEASTWISE_SECRETS_DIR/db; echo "$file"; stat -Lc %A "$file"; stat -fc %T "$file"; cat "$file"'
/** The count shows that the same program goes on. */
const WATCH_FILE =
  'while value=$(cat "$LEASTWISE_SECRETS_DIR/db"); do count=$((count + 1)); echo "read $count: $value"; sleep 0.1; done'

export const submittedIds: string[] = []

export interface LongJob {
  readonly id: string
  readonly worker: DemoWorker
}

async function submit({ admin }: Demo, zone: string, command: string): Promise<string> {
  const { id } = await admin<Job>('/submit', { zone, command, secretNames: ['db'] })
  submittedIds.push(id)
  return id
}

async function runToEnd(demo: Demo, zone: string, command: string): Promise<Result> {
  const id = await submit(demo, zone, command)
  return await waitFor('a result', async () => (await demo.admin<Job>('/job', { id })).result)
}

async function waitForAssignment({ admin }: Demo, id: string, workers: readonly DemoWorker[]): Promise<DemoWorker> {
  return await waitFor('an assignment', async () => {
    const { nodeId } = await admin<Job>('/job', { id })
    return workers.find((worker) => worker.nodeId === nodeId)
  })
}

/** Waits until the long job prints one more line with this password. */
export async function showNextRead({ name, news }: DemoWorker, password: string): Promise<void> {
  news.jobLine = ''
  const line = await waitFor('a read', () => news.jobLine?.endsWith(`: ${password}`) === true && news.jobLine)
  printFact(`job on ${name}`, line)
}

export async function deliverSecret(demo: Demo): Promise<void> {
  printCall(`await secrets.put('db', '${FIRST_PASSWORD}', { zones: ['pay'] })`)
  await demo.admin('/secret', { zone: 'pay', name: 'db', value: FIRST_PASSWORD })
  printCall("await secrets.grant({ taskId, nodeId, files: { db: 'db' } })")
  if (demo.hasTmpfs) await showSecretFile(demo)

  const { output } = await runToEnd(demo, 'web', INSPECT_FILE)
  const [code] = output.split(':')
  assert.equal(code, 'SECRET_WRONG_ZONE')
  printFact('zone web', `refused: ${code}`)
}

async function showSecretFile(demo: Demo): Promise<void> {
  printCall('await receiveSecrets({ identity, run }) // on each worker')
  const { exitCode, output } = await runToEnd(demo, 'pay', INSPECT_FILE)
  assert.equal(exitCode, 0, output)
  const [path = '', mode = '', fileSystem = '', content] = output.split('\n')
  assert.equal(mode, '-r--------')
  assert.match(fileSystem, /^(tmpfs|ramfs)$/)
  assert.equal(content, FIRST_PASSWORD)
  printFact('file', path)
  printFact('mode', mode)
  printFact('file system', `${fileSystem}, which is memory`)
  printFact('content', content)
}

export async function changeSecret(demo: Demo, workers: readonly DemoWorker[]): Promise<LongJob> {
  const id = await submit(demo, 'pay', WATCH_FILE)
  const worker = await waitForAssignment(demo, id, workers)
  if (demo.hasTmpfs) {
    await showNextRead(worker, FIRST_PASSWORD)
    printCall(`await secrets.put('db', '${SECOND_PASSWORD}')`)
    await demo.admin('/secret', { zone: 'pay', name: 'db', value: SECOND_PASSWORD })
    await showNextRead(worker, SECOND_PASSWORD)
    assert.equal((await demo.admin<Job>('/job', { id })).attempt, 1, 'the job was restarted')
  }
  return { id, worker }
}

export async function evictWorker(demo: Demo, workers: readonly DemoWorker[], { id, worker }: LongJob): Promise<void> {
  const { name, nodeId, news } = worker
  const secretFile = `${news.taskDirectory ?? ''}/db`
  if (demo.hasTmpfs) assert.ok(existsSync(secretFile), 'the job has no file before the eviction')

  printCall(`await ca.evict('${nodeId}')`)
  await demo.admin('/remove', { nodeId })
  worker.order('request')
  const requestError = await waitFor('a refusal', () => news.requestError)
  assert.match(requestError, /PEER_EVICTED/)
  printFact(name, 'refused: PEER_EVICTED')
  if (demo.hasTmpfs) {
    assert.equal(await waitFor('the end of the worker', () => news.ending), 'evicted')
    printFact('its file', `gone: ${await expectRefusal('ENOENT', readFile(secretFile))}`)
  }

  const others = workers.filter((other) => other !== worker)
  const nextWorker = await waitForAssignment(demo, id, others)
  printFact('its job', `moved to ${nextWorker.name}`)
  if (demo.hasTmpfs) await showNextRead(nextWorker, SECOND_PASSWORD)
}
