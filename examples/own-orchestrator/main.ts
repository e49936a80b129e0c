// Two servers and two workers over mTLS, in one process.
import { EventEmitter, once } from 'node:events'
import { existsSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { memoryStore } from 'leastwise/identity/node'
import type { StartingTask } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { openServer, openWorker } from './orchestrator.js'

// In production, the store is your database, and the unlock key is the same at each start.
const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
const one = await openServer({ store: memoryStore() }, shared)
const two = await openServer({ store: memoryStore() }, shared)

const url: string[] = []
for (const { https } of [one, two]) {
  await once(https.listen(0, '127.0.0.1'), 'listening')
  url.push(`https://127.0.0.1:${(https.address() as AddressInfo).port}`)
}

// The task starts an isolated program, which can read only the files of this task.
const reports = new EventEmitter()
let files = ''
async function run({ taskId, directory, start, signal }: StartingTask): Promise<void> {
  files = directory
  try {
    const { child } = await start('/bin/sh', ['-c', 'cat "$LEASTWISE_SECRETS_DIR/card.txt"'], { stdio: 'pipe' })
    console.log(`with one server left, the task ${taskId} reads ${await text(child.stdout!)}`)
    reports.emit('read')
  } catch (error) {
    // This ends the example on a machine that cannot isolate programs.
    reports.emit('error', error)
    throw error
  }
  // Like a service, this task lasts until it is stopped.
  if (!signal.aborted) await once(signal, 'abort')
}

const pay = await openWorker({ store: memoryStore(), url, token: await one.invite('pay') }, run)
const web = await openWorker({ store: memoryStore(), url, token: await two.invite('web') }, run)
console.log(`two machines have joined the zones ${pay.identity.zone} and ${web.identity.zone}`)

// A secret stays in its zone.
await one.secrets.put('card', '4242', { zones: ['pay'] })
const grant = (nodeId: string) => two.secrets.grant({ taskId: 'bill', nodeId, files: { 'card.txt': 'card' } })
await grant(web.identity.nodeId).catch(({ code }) => console.log(`the zone web gets ${code}`))

// The workers move on to the other server.
await one.close()
await Promise.all([once(reports, 'read'), grant(pay.identity.nodeId)])

await two.ca.evict(pay.identity.nodeId)
const end = await pay.ended
console.log(`the machine is ${end}, and its files are ${existsSync(files) ? 'still there' : 'wiped'}`)

await Promise.all([pay.close(), web.close()])
await two.close()
