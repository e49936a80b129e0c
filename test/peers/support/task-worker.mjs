// Runs a server and a worker with `url`, starts each job of its argument as a task, and prints what has happened.
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { tryJournalBeside } from './late-journal.mjs'

const { jobs, valueBytes, owner, isFrozen } = JSON.parse(process.argv[2])
const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
const ca = await openCa(shared)
const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
const secrets = await openSecrets({ ...shared, ca })
const server = (await openIdentity({ ...shared, ca })).serveHttps({ tokens, secrets }).listen(0, '127.0.0.1')
await once(server, 'listening')
const { token } = await tokens.create({ role: 'worker' })
const identity = await openIdentity({ store: memoryStore(), url: `https://127.0.0.1:${server.address().port}`, token })
await secrets.put('db', 'otter'.padEnd(valueBytes))
for (const taskId of Object.keys(jobs)) await secrets.grant({ taskId, nodeId: identity.nodeId, files: { key: 'db' } })

const [outputs, warnings, stop] = [{}, [], new AbortController()]
process.on('warning', ({ code, message }) => warnings.push(`${code}: ${message}`))
if (isFrozen) for (const { prototype } of [Object, Error, TypeError]) Object.freeze(prototype)

async function run({ taskId, directory, start }) {
  const { script, signal, removes, killsWorker, triesJournal, ...options } = jobs[taskId]
  let output = ''
  try {
    const program = await start('sh', ['-c', `exec 2>&1; ${script}`, 'sh', directory], { ...options, stdio: 'pipe' })
    if (removes) rmSync(removes)
    const { stdout, stderr } = program.child
    for (const stream of [stdout, stderr]) stream.on('data', (bytes) => (output += bytes))
    if (signal) stdout.once('data', () => program.signal(signal))
    if (killsWorker) stdout.once('data', () => process.kill(process.pid, 'SIGKILL'))
    const ended = Promise.all([once(program.child, 'close'), program.exited])
    if (triesJournal) output = await tryJournalBeside(options.cwd, ended)
    await ended
  } catch (error) {
    output = `${error.code}: ${error.message}`
    throw error
  } finally {
    outputs[taskId] = output.trim()
  }
}
const stopped = receiveSecrets({ identity, run, owner, signal: stop.signal })
while (Object.keys(outputs).length < Object.keys(jobs).length) await pause(50)
stop.abort()
await stopped
process.stdout.write(JSON.stringify({ outputs, warnings }), () => process.exit())
