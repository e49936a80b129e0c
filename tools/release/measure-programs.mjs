// Prints the CPU time of one `task.start`, with that of its processes. Run it in a project that has `leastwise`:
//
//   node --input-type=module < measure-programs.mjs
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'

const WARM_UP_STARTS = 10
const STARTS = 100
const MS_PER_TICK = 10

/** Adds the fields `utime`, `stime`, `cutime` and `cstime` of proc_pid_stat(5). */
function cpuMs() {
  const fieldsAfterName = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1).split(' ')
  return fieldsAfterName.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks) * MS_PER_TICK, 0)
}

async function startPrograms(task, count) {
  for (let started = 0; started < count; started += 1) {
    const program = await task.start('true')
    const { code } = await program.exited
    if (code !== 0) throw new Error(`a program has ended with ${code}`)
  }
}

async function run(task) {
  await startPrograms(task, WARM_UP_STARTS)
  const before = cpuMs()
  await startPrograms(task, STARTS)
  console.log(`${((cpuMs() - before) / STARTS).toFixed(1)} ms`)
  process.exit()
}

function onError(error) {
  console.error(error)
  process.exit(1)
}

const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
const ca = await openCa(shared)
const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
const secrets = await openSecrets({ ...shared, ca })
const server = (await openIdentity({ store: memoryStore(), ca })).serveHttps({ tokens, secrets })
await once(server.listen(0, '127.0.0.1'), 'listening')
const { token } = await tokens.create({ role: 'worker' })
const identity = await openIdentity({ store: memoryStore(), url: `https://127.0.0.1:${server.address().port}`, token })
await secrets.put('card', '4242')
await secrets.grant({ taskId: 'job', nodeId: identity.nodeId, files: { card: 'card' } })
await receiveSecrets({ identity, run, onError })
