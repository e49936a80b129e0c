// One run of an application, with the release that is installed beside this file. The working directory has the data of
// all runs. The run first checks that it finds what the previous run has left, and then does ordinary work.
//
//   node ordinary-work.mjs NAME [DATABASE_URL]
import assert from 'node:assert/strict'
import { createPrivateKey, createPublicKey, generateKeyPairSync, sign } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { createUnlockKey, openJournal, openManager, openNode, restoreManager, verifyAudit } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { openCa, openIdentity } from 'leastwise/identity/node'
import { connectManager, createIdentityFile } from 'leastwise/operator'
import { postgresLog } from 'leastwise/postgres'
import { openSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'

const [run, connectionString] = process.argv.slice(2)
const ISSUER = 'https://platform.example'
const zone = 'shop'
const isFirst = !existsSync('notes.json')
const notes = isFirst
  ? {
      unlockKey: createUnlockKey(),
      platformKey: generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({
        format: 'pem',
        type: 'pkcs8',
      }),
      home: 'founded',
      listen: '127.0.0.1:0',
      agents: {},
      values: {},
      count: 0,
    }
  : JSON.parse(readFileSync('notes.json', 'utf8'))
const { unlockKey } = notes

async function until(what, check) {
  for (const end = Date.now() + 90_000; !(await check()); await pause(50))
    assert.ok(Date.now() < end, `${run}: ${what}`)
}

const placeOf = (home) =>
  connectionString === undefined ? { directory: home } : { log: postgresLog({ connectionString, schema: home }) }
const counter = { initial: 0, decide: (_sum, amount) => [amount], evolve: (sum, amount) => sum + amount }
let manager
let operatorAddress
async function startManager() {
  manager = await openManager({
    ...placeOf(notes.home),
    unlockKey,
    listen: notes.listen,
    operatorListen: '127.0.0.1:0',
    trustDomain: 'shop.example',
    networkKeys: true,
    state: { counter },
    onEvent: (event) => (operatorAddress = event.operatorAddress ?? operatorAddress),
  })
  notes.listen = manager.address
}

const pick = (rows, fields) =>
  rows.map((row) => JSON.stringify(fields.split(' ').map((field) => row[field] ?? null))).sort()

/** What no restart and no other release may change. */
const takeInventory = () => ({
  ids: [manager.clusterId, manager.id, manager.ca.info().fingerprint],
  nodes: pick(manager.nodes.list(), 'id role zone labels drained'),
  secrets: pick(
    manager.secrets.list().map(({ name }) => manager.secrets.inspect(name)),
    'id name valueVersion zones labels',
  ),
  tokens: pick(manager.tokens.list(), 'id role zone state uses labels'),
  operators: pick(manager.operators.list(), 'id name zone readOnly state'),
  rules: pick(manager.joinRules.list(), 'name issuer zone claims'),
  identities: pick(manager.identities.list(), 'service zone'),
  services: pick(manager.services.list(), 'name revision replicas zone handler'),
  jobs: pick(
    manager.tasks.list().filter(({ service }) => service === undefined),
    'id state exitCode',
  ),
  taskHistory: manager.settings.get().taskHistory,
  counter: manager.state('counter'),
})

const nodes = new Map()
async function startNode(directory, more = {}) {
  const open = directory === 'worker' ? openNode : openAgent
  const node = await open({ directory, managers: [manager.address], ...more })
  nodes.set(directory, node)
  if (open === openAgent) {
    node.run('job', (task) => ({ message: String(task.secret('key').length) }))
    node.run('server', async (_task, { signal }) => void (signal.aborted || (await once(signal, 'abort'))))
  }
  assert.equal(node.id, (notes.agents[directory] ??= node.id))
  await untilReady(node)
  return node
}
const untilReady = ({ id }) => until(`${id} is ready`, () => manager.nodes.inspect(id).state === 'ready')
const invite = async () => await manager.tokens.create({ role: 'worker', zone, labels: { run } })

async function checkSecrets(node) {
  for (const [name, value] of Object.entries(notes.values))
    await until(`the value of ${name}`, async () => String(await node.secrets.get(name).catch(() => '')) === value)
}

function signJwt(claims) {
  const now = Math.floor(Date.now() / 1000)
  const text = [
    { alg: 'ES256', kid: 'one' },
    { iss: ISSUER, iat: now, exp: now + 600, ...claims },
  ]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')
  const key = { key: createPrivateKey(notes.platformKey), dsaEncoding: 'ieee-p1363' }
  return `${text}.${sign('sha256', Buffer.from(text), key).toString('base64url')}`
}

async function changeMembers(name) {
  const agent = await startNode(`agent-${name}`, { token: (await invite()).token })
  await manager.nodes.label(agent.id, { set: { name } })
  await manager.nodes.drain(agent.id)
  await manager.nodes.undrain(agent.id)
  for (const { id } of [agent, nodes.get('first')]) {
    const before = manager.nodes.inspect(id).certificatePem
    await manager.nodes.renew(id)
    await until('a renewal', () => manager.nodes.inspect(id).certificatePem !== before)
  }
  await manager.tokens.revoke((await invite()).id)

  const keys = JSON.stringify({
    keys: [{ ...createPublicKey(notes.platformKey).export({ format: 'jwk' }), kid: 'one' }],
  })
  const rule = await manager.joinRules.create({ name, issuer: ISSUER, claims: { sub: name }, zone, keys })
  const join = { cluster: rule.cluster, rule: name, jwt: () => signJwt({ sub: name, aud: rule.audience }) }
  for (const [kind, way] of [
    ['pod', { join }],
    ['stolen', { token: (await invite()).token }],
  ]) {
    const node = await openAgent({ directory: `${kind}-${name}`, managers: [manager.address], ...way })
    await untilReady(node)
    await manager.nodes.evict(node.id)
    assert.equal(await node.closed, 'evicted')
    notes.evicted = [...(notes.evicted ?? []), node.id]
  }
  return agent
}

async function changeOperators(name) {
  for (const [kind, rights] of Object.entries({ admin: {}, team: { zone }, viewer: { readOnly: true } })) {
    const [operator, identity] = [`${kind}-${name}`, `${kind}-${name}.identity`]
    const { pem } = await manager.operators.issue({
      name: operator,
      csr: await createIdentityFile(identity),
      ...rights,
    })
    appendFileSync(identity, pem)
    const client = await connectManager({ address: operatorAddress, identity })
    if (kind === 'viewer') await client.status()
    else {
      await client.secrets.create({ name: operator, value: kind })
      await client.tokens.create({ role: 'worker' })
    }
    await client.close()
  }
  await manager.operators.revoke(`admin-${name}`)
}

/** This work erases no value. So it causes no snapshot, and its events stay in the log. */
async function work(name) {
  const agent = await changeMembers(name)
  await changeOperators(name)
  await manager.secrets.create({ name, value: 'one', labels: { run } })
  await manager.secrets.grant(name, { nodeId: agent.id })
  await agent.secrets.get(name)
  await manager.secrets.update(name, (notes.values[name] = `value of ${name}`))
  await manager.secrets.revoke(name, { nodeId: agent.id })
  await manager.secrets.grant(name, { zone })
  await manager.secrets.import('A=1\nB=2', { prefix: `${name}.`, grant: { zone } })
  await checkSecrets(agent)
  await manager.identities.grant({ service: name, zone })
  await agent.identity(name)

  const secrets = { key: name }
  for (const task of [
    { nodeId: agent.id, handler: 'job', spec: {}, secrets },
    { nodeId: notes.agents.worker, command: ['true'], secrets },
  ]) {
    const { state } = await manager.tasks.ended((await manager.tasks.create(task, { readyWithinMs: 60_000 })).id)
    assert.equal(state, 'complete')
  }
  for (const spec of ['first', 'second']) {
    await manager.services.apply({ name, handler: 'server', spec, zone, secrets, monitorMs: 0 })
    await manager.services.settled(name)
  }
  await manager.services.restart(name)
  await manager.services.settled(name)
  await manager.settings.update({ taskHistory: 1000 + notes.count })
  await manager.commit('counter', (notes.count += 1))
}

async function eraseAndRotate() {
  for (const { name } of manager.services.list().slice(1)) await manager.services.remove(name)
  // A third rotation would have to wait until the first root is no longer trusted.
  if (run === 'upgraded' || run === 'returned')
    await manager.root.rotate().then(async () => await manager.root.rotated())
  await manager.secrets.create({ name: 'passing', value: 'one' })
  await manager.secrets.rotate('passing', { change: () => Promise.resolve() })
  await manager.secrets.remove('passing')
}

async function restore({ file, digest }, home) {
  await restoreManager({ file, digest, unlockKey, ...placeOf(home) })
}

async function useBlocks() {
  const journal = await openJournal({ directory: 'journal', initial: [], evolve: (runs, one) => [...runs, one] })
  assert.deepEqual(journal.state, (notes.runs ??= []))
  await journal.append(run)
  notes.runs.push(run)
  await journal.close()

  const ca = await openCa({ directory: 'ca', unlockKey })
  const tokens = await openJoinTokens({ directory: 'ca', unlockKey, trustBundle: () => ca.trustBundle })
  if (notes.token !== undefined) await ca.evict((await tokens.redeem(notes.token)).nodeId)
  notes.token = (await tokens.create({ role: 'worker' })).token
  const sign = async (csr) => await ca.sign(csr, { nodeId: 'a'.repeat(25), role: 'worker' })
  const machine = await openIdentity({ directory: 'machine', trustBundle: ca.trustBundle, join: sign, renew: sign })
  await machine.renewNow()
  await machine.updateEvictions(await ca.evictions())
  for (const block of [machine, tokens, ca]) await block.close()
}

/** The former release has no temporary nodes and no `setZones`, and its snapshot may drop the token of a node. */
async function useFleet() {
  const isNext = run === 'upgraded' || run === 'again'
  const shared = { directory: 'fleet', unlockKey }
  const ca = await openCa({ ...shared, ...(isNext && { temporary: { zones: [zone] } }) })
  const tokens = await openJoinTokens({ ...shared, trustBundle: ca.trustBundle })
  const secrets = await openSecrets({ ...shared, ca })
  const listFleet = async () => [
    pick(await ca.nodes(), 'nodeId role zone expiresAt'),
    pick(tokens.list(), 'id state uses'),
    pick(await secrets.list(), 'name zones users'),
  ]
  if (!isFirst) assert.deepEqual(await listFleet(), notes.fleet)

  // The next run finds the first node in a snapshot, and the second one in later records.
  for (const name of [run, `${run}-later`]) {
    const { id, token } = await tokens.create({ role: 'worker', zone })
    const join = async (csr) => await ca.sign(csr, await tokens.redeem(token, { csr }))
    const machine = await openIdentity({ directory: `fleet-${name}`, trustBundle: ca.trustBundle, join, renew: join })
    await machine.close()
    await tokens.revoke(id)
    await secrets.put(name, 'one', { zones: [zone] })
    await secrets.grant({ taskId: name, nodeId: machine.nodeId, files: { key: name } })
    if (isNext) await secrets.setZones(name, [zone, 'web'])
    if (name === run) for (const block of [ca, tokens, secrets]) await block.lock({ unlockKey })
    if (isNext) assert.equal((await ca.node(machine.nodeId)).tokenId, id)
  }
  notes.fleet = await listFleet()
  for (const block of [secrets, tokens, ca]) await block.close()
}

await useBlocks()
await useFleet()
await startManager()
if (isFirst) for (const name of ['first', 'worker']) await startNode(name, { token: (await invite()).token })
else {
  assert.deepEqual(takeInventory(), notes.inventory)
  await verifyAudit(await manager.signedAudit(), { trustBundle: manager.trustBundle, after: notes.auditHash })
  for (const id of notes.evicted) await assert.rejects(manager.secrets.grant('first', { nodeId: id }))
  for (const directory of Object.keys(notes.agents)) await checkSecrets(await startNode(directory))
  await restore(notes.backup, `tried_${run}`)
}

// The next run finds the first half of the work in a snapshot, and the second half in entries of the log.
await work(run)
await eraseAndRotate()
if (run === 'upgraded') {
  const backup = await manager.backup(`${run}-lost.backup`)
  await manager.close()
  await restore(backup, (notes.home = 'restored'))
  await startManager()
  for (const node of nodes.values()) await untilReady(node)
}
await work(`${run}-later`)
notes.backup = await manager.backup(`${run}.backup`)
await Promise.all([...nodes.values()].map((node) => node.close()))
notes.inventory = takeInventory()
notes.auditHash = (await verifyAudit(await manager.signedAudit(), { trustBundle: manager.trustBundle })).hash
await manager.close()
writeFileSync('notes.json', JSON.stringify(notes))
console.log(`${run}: ${notes.inventory.nodes.length} nodes, ${notes.inventory.secrets.length} secrets`)
