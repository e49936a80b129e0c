// Shows that a restore needs no visit to a machine, stops no program, and serves no evicted node. It runs a manager and
// 200 agents in one process. After the backup, a third of the agents and the manager renew, 20 agents join, and 10 are
// evicted. One of those is a temporary node. A service gets a new version. The programs begin to read two new secrets,
// and one of them is sealed. Then the manager loses its data.
//
// The log is in a directory. With the argument `dump`, two replicas share a store that goes back to a dump. With
// LEASTWISE_POSTGRES_URL, they use the empty schemas `before` and `after`. Most of the time is waiting: a manager lets no
// renewed node return in its first ten seconds, and nodes pause for up to 15 seconds between their requests.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { createUnlockKey, openManager, restoreManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { postgresLog } from 'leastwise/postgres'
import { passphraseWrapper } from 'leastwise/raftlog/node'
import { createPublisher } from 'leastwise/trust/node'

const [root, unlockKey, connectionString] = [
  mkdtempSync('drill-'),
  createUnlockKey(),
  process.env.LEASTWISE_POSTGRES_URL,
]
const usesDump = process.argv[2] === 'dump'
let rows = {} // The database of the application.
const store = {
  read: async (name, from) => (rows[name] ?? []).filter(({ index }) => index >= from),
  append: async (name, index, record) =>
    index === ((rows[name] ??= []).at(-1)?.index ?? -1) + 1 && rows[name].push({ index, record }) > 0,
  trim: async (name, before) => void (rows[name] = await store.read(name, before)),
}
const directory = `${root}/manager`
const home = (schema) =>
  usesDump ? { store } : connectionString ? { log: postgresLog({ connectionString, schema }) } : { directory }
const until = async (holds) => {
  while (!(await holds())) await pause(250)
}

const publisher = await createPublisher({
  directory: `${root}/trust`,
  wrapper: passphraseWrapper('six words that a machine chose'),
})
await publisher.createZone({ zone: 'api', rescue: 'age1nla7snh0p4tf09j7mmwuhtnxzc7nf4c23p3punprgakfmd5emqps2s0gs9' })
const sealing = { readerKey: await publisher.addReader({ zone: 'api', name: 'pool' }), unsealedSecrets: ['db', 'pay'] }

// A database has two replicas.
let [manager, replicas, managers] = [
  null,
  [],
  usesDump || connectionString ? ['127.0.0.1:0', '127.0.0.1:0'] : ['127.0.0.1:0'],
]
async function start(schema) {
  replicas = []
  for (const listen of managers) {
    const socket = usesDump && replicas.length === 0 ? { directory } : {}
    replicas.push(
      await openManager({ ...home(schema), ...socket, listen, unlockKey, trustPublic: `${root}/trust/public` }),
    )
  }
  manager = replicas[0]
  managers = replicas.map(({ address }) => address)
}
await start('before')
await manager.secrets.import('db=amber', { grant: { zone: 'api' } })

const nodes = []
async function join(count) {
  while (count-- > 0) {
    const temporary = nodes.length === 176 && { removeAfterMs: 3_600_000 }
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'api', ...temporary })
    const options = { directory: `${root}/${nodes.length}`, managers, ...(nodes.length % 10 === 0 && sealing) }
    const node = { options, last: {}, values: {} }
    node.agent = await openAgent({ ...options, token, onEvent: (event) => (node.last[event.event] = event) })
    nodes.push(Object.assign(node, { id: node.agent.id }))
  }
}
await join(180)
const [host, versions] = [nodes[2], []]
host.agent.run('shop', async ({ spec }, { signal }) => {
  versions.push(spec.version)
  await once(signal, 'abort')
  host.hasStopped ||= spec.version === 2
})
async function deploy(version) {
  await manager.services.apply({ name: 'shop', nodeId: host.id, handler: 'shop', monitorMs: 0, spec: { version } })
  await manager.services.settled('shop')
}
await deploy(1)
const { file, digest } = await manager.backup(`${root}/last-night.backup`)
const dump = structuredClone(rows)

// The day after the backup. Of the stolen machines, some have renewed and some have joined since.
await join(20)
await deploy(2)
const renewing = nodes.filter((_, at) => at % 3 === 0)
for (const { id } of renewing) await manager.nodes.renew(id)
await until(() => renewing.every(({ last }) => last.renewed))
const stolen = nodes.splice(175, 10)
for (const [at, { agent, id }] of stolen.entries()) {
  if (at === 3) await manager.nodes.renew(manager.id)
  await agent.close()
  await manager.nodes.evict(id)
}
const entries = Object.values(manager.nodes.evictions()).flat().length // of the nodes and their certificates
await until(() => nodes.every(({ last }) => last.evictions?.evictions === entries))

async function createNewSecrets(value) {
  await manager.secrets.create({ name: 'pay', value })
  await manager.secrets.create({
    name: 'card',
    sealed: await publisher.seal({ zone: 'api', name: 'card', value }),
    zone: 'api',
  })
  for (const name of ['pay', 'card']) await manager.secrets.grant(name, { zone: 'api' })
}
await createNewSecrets('amber')
const namesOf = ({ options }) => (options.readerKey ? ['db', 'pay', 'card'] : ['db', 'pay'])
const have = (value, only) =>
  nodes.every((node) => (only ?? namesOf(node)).every((name) => node.values[name] === value))
async function runProgram({ agent, values }, name) {
  for await (const value of agent.secrets.watch(name)) values[name] = String(value)
}
for (const node of nodes)
  for (const name of namesOf(node))
    runProgram(node, name)
      .catch(() => {})
      .then(() => (node.hasStopped = true))
await until(() => have('amber'))

// The manager loses its data. Nothing tells it that a dump is older.
for (const replica of replicas) await replica.close()
rmSync(directory, { recursive: true, force: true })
if (usesDump) rows = dump
else await restoreManager({ ...home('after'), file, digest, unlockKey })
const began = Date.now()
await start('after')
await manager.secrets.update('db', 'birch') // Nodes keep a former value, so only a new one shows a success.

// The operator approves the newer nodes, and creates the lost secrets again.
await until(async () => (await manager.nodes.waiting()).filter(({ reason }) => reason === 'joined').length === 15)
const env = { ...process.env, LEASTWISE_UNLOCK_KEY: unlockKey, LEASTWISE_POSTGRES_SCHEMA: 'after' }
const where = connectionString && !usesDump ? ['--postgres'] : ['--data', directory]
await promisify(execFile)('leastwise', ['node', 'approve', '--all', '--zone', 'api', ...where], { env })
await until(() => have('birch', ['db']))
console.log(`${nodes.length} agents are back, after ${Math.round((Date.now() - began) / 1000)} s`)
await createNewSecrets('birch')
await until(() => have('birch'))

// The thieves try their machines, before the operator repeats the removals.
const thieves = stolen.map(async (thief) => {
  const onEvent = ({ event }) => (thief.wasRefused ||= ['disconnected', 'recovery-waits', 'evicted'].includes(event))
  const agent = await openAgent({ ...thief.options, onEvent })
  return String(await agent.secrets.get('db').finally(agent.close))
})
const reads = thieves.map((read, at) => read.catch(() => void (stolen[at].wasRefused = true)))
await until(() => stolen.every(({ wasRefused }) => wasRefused))
for (const { id } of stolen) await manager.nodes.evict(id)
console.log(
  `${(await Promise.all(reads)).filter(Boolean).length} of ${stolen.length} stolen machines have read a secret`,
)

// A careless rehearsal: a member visits a test copy, where the operator removes dead rows. Then it returns.
const [laptop] = nodes.splice(1, 1)
const visit = async (managers) =>
  await openAgent({ ...laptop.options, managers, onEvent: (event) => (laptop.last[event.event] = event) })
await laptop.agent.close()
rmSync(`${laptop.options.directory}/managers.json`, { force: true }) // It would find production by itself.
await restoreManager({ directory: `${root}/test`, file, digest, unlockKey })
const test = await openManager({ directory: `${root}/test`, listen: '127.0.0.1:0', unlockKey })
for (const { id } of nodes.slice(0, 20)) await test.nodes.evict(id)
laptop.last = {}
laptop.agent = await visit([test.address])
await until(() => laptop.last.evictions?.evictions > entries + 20)
await Promise.all([laptop.agent.close(), test.close()])
if (usesDump) {
  // A manager notices one rollback after each start. The dump was one, and the laptop's list looks like another.
  for (const replica of replicas) await replica.close()
  await start('after')
}
laptop.agent = await visit(managers)
await until(async () => (await manager.status()).cluster.warnings.some(({ kind }) => kind === 'removals-reported'))
await manager.secrets.update('db', 'cedar')
await until(() => have('cedar', ['db']))
assert(nodes.every(({ agent, id }) => agent.id === id))
console.log(`${nodes.filter(({ hasStopped }) => hasStopped).length} programs have stopped`)
console.log(`the service has started the versions ${versions.join(', ')}`)

await Promise.all([...nodes, laptop].map(({ agent }) => agent.close()))
for (const replica of replicas) await replica.close()
rmSync(root, { recursive: true })
