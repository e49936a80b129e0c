import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import type { AddressInfo } from 'node:net'
import { clearWrapper } from 'leastwise/raftlog'
import { createAgeKey, createPublisher } from 'leastwise/trust/node'
import { type Cluster, openCluster } from '../job-runner/cluster.ts'
import type { Result } from '../job-runner/jobs.ts'
import { createServer } from '../job-runner/routes.ts'
import { reconcile } from '../job-runner/scheduler.ts'
import { openSignedFiles } from '../signed-jobs/signed-files.ts'
import { collectPublication, type Publication, signCatalogue } from '../signed-jobs/signing.ts'
import { waitFor } from './checks.ts'
import type { Demo } from './identity-steps.ts'
import { printCall, printFact } from './print.ts'
import { startCheckingWorker, stopProcess, workDirectory } from './processes.ts'

const ZONE = 'bank'
const WORKER = 'bank-1'
const PIN = `pin-${randomBytes(4).toString('hex')}`
const COUNT_PIN = 'wc -c < "$LEASTWISE_SECRETS_DIR/pin"'
const STEAL_PIN = 'cat "$LEASTWISE_SECRETS_DIR/pin"'

const fieldsOf = (command: string) => ({ command, secretNames: ['pin'], limitSeconds: 60 })

/** What an operator does on a laptop. Only the publication goes to the server. */
async function sealAndSign(): Promise<Publication> {
  const directory = `${workDirectory}/laptop`
  // Real signing keys need a passphrase.
  const publisher = await createPublisher({ directory, wrapper: clearWrapper })
  await publisher.createZone({ zone: ZONE, rescue: (await createAgeKey()).recipient })
  const readerKey = await publisher.addReader({ zone: ZONE, name: WORKER })
  await mkdir(`${workDirectory}/reader-${WORKER}`, { mode: 0o700 })
  await writeFile(`${workDirectory}/reader-${WORKER}/reader.key`, readerKey, { mode: 0o600 })

  printCall(`await publisher.seal({ zone: '${ZONE}', name: 'pin', value: '${PIN}' })`)
  await publisher.seal({ zone: ZONE, name: 'pin', value: PIN })
  printCall('await publisher.sign({ count: { command, zone, sealed } }) // on a laptop')
  await signCatalogue(publisher, new Map([['count', { ...fieldsOf(COUNT_PIN), zones: [ZONE], openOutput: true }]]))
  return await collectPublication(publisher, directory)
}

async function runToEnd(cluster: Cluster, command: string): Promise<Result> {
  const id = randomBytes(8).toString('hex')
  await cluster.jobs.append({ type: 'submitted', job: { id, zone: ZONE, attempt: 0, ...fieldsOf(command) } })
  return await waitFor('a result', async () => {
    await reconcile(cluster)
    return cluster.jobs.state.get(id)?.result
  })
}

async function showStoredValue({ ca, secrets }: Cluster): Promise<void> {
  const node = (await ca.nodes()).find(({ zone }) => zone === ZONE)
  assert.ok(node !== undefined, 'the worker has not joined')
  const stored = await secrets.read({ nodeId: node.nodeId, clusterId: ca.clusterId }, 'pin')
  const file = Buffer.from(stored.toString(), 'base64')
  assert.ok(!stored.includes(PIN) && !file.includes(PIN), 'the server has the value')
  const [format] = file.toString('latin1').split('\n')
  assert.equal(format, 'age-encryption.org/v1')
  printFact('server has', `only ciphertext: ${file.length} bytes of ${format}`)
}

/** The server is stopped. This process takes its place, with its directories and its unlock key. */
export async function compromiseServer({ unlockKey }: Demo): Promise<void> {
  const { files, sealed } = await sealAndSign()
  const storageOf = (block: string) => ({ directory: `${workDirectory}/data/server/${block}` })
  const cluster = await openCluster({ storageOf, unlockKey, offlineAfterMs: 10_000 })
  const signedFiles = await openSignedFiles({ ...storageOf('signed'), unlockKey })
  await signedFiles.replace(files)
  for (const { zone, name, value } of sealed) await cluster.secrets.put(name, value, { zones: [zone] })
  const server = createServer(cluster, signedFiles.routes).listen(0, '127.0.0.1')
  await once(server, 'listening')
  printFact('attacker', "has opened the server's CA and secrets with the right KEK")

  printCall('await workCheck.check(work, sealedFiles) // on the worker')
  const { token } = await cluster.tokens.create({ role: 'worker', zone: ZONE })
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const worker = startCheckingWorker(WORKER, { SERVER_URL: url, JOIN_TOKEN: token })
  assert.deepEqual(await runToEnd(cluster, COUNT_PIN), { exitCode: 0, output: `${PIN.length}\n` })
  printFact('signed job', `has counted the ${PIN.length} characters of the value`)

  const { output } = await runToEnd(cluster, STEAL_PIN)
  assert.match(output, /^refused: WORK_REFUSED: .*NOT_SIGNED/)
  printFact('its own job', STEAL_PIN)
  printFact(WORKER, 'refused: WORK_REFUSED')
  await showStoredValue(cluster)

  await stopProcess(worker, 'SIGTERM')
  server.close().closeAllConnections()
  await signedFiles.close()
  await cluster.close()
}
