// A server with the four blocks on one database. It runs the calls that its parent process sends.
import { statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { setTimeout as pause } from 'node:timers/promises'
import { createCsr } from 'leastwise/identity'
import {
  createNodeKey,
  mongoStore,
  mysqlStore,
  openCa,
  postgresStore,
  redisStore,
  sqliteStore,
} from 'leastwise/identity/node'
import { openJournal } from 'leastwise/raftlog/node'
import { openSecrets } from 'leastwise/secrets/node'
import { etcdClient, etcdStore } from 'leastwise/stores'
import { openJoinTokens } from 'leastwise/tokens/node'

const { url, drivers = import.meta.url, hasPlantedBug } = JSON.parse(process.argv[2])
const [, scheme, path] = /^(\w+):(.*)$/.exec(url)
const load = createRequire(drivers)
const ignore = () => undefined
const MAX_RECORD_BYTES = 270_000

const STORES = {
  directory: () => null,
  sqlite: () => sqliteStore(path),
  postgres: () => postgresStore(new (load('pg').Pool)({ connectionString: url }).on('error', ignore)),
  mysql: () => mysqlStore(load('mysql2/promise').createPool(url)),
  mongodb: () => mongoStore(new (load('mongodb').MongoClient)(url).db('shop')),
  etcd: () => etcdStore(etcdClient(JSON.parse(path))),
  redis: () => redisStore(new (load('ioredis').Redis)(url).on('error', ignore)),
}

let lateAppends = 0

/** Refuses large records, so that a large CA changes to parts. On demand, an append fails and arrives later. */
const withFaults = (real) => ({
  ...real,
  append: async (name, index, record) => {
    if (record.length > MAX_RECORD_BYTES) throw new Error('the record is too large')
    if (lateAppends === 0) return await real.append(name, index, record)
    lateAppends -= 1
    setTimeout(() => void real.append(name, index, record).catch(ignore), 5 * lateAppends)
    throw new Error('Query read timeout')
  },
})

/** The planted bug: reads come from a cache until this process writes. No call fails because of it. */
function withCache(real) {
  const cache = new Map()
  return {
    ...real,
    read: async (name, from) => {
      if (!cache.has(name)) cache.set(name, await real.read(name, from))
      return cache.get(name).filter(({ index }) => index >= from)
    },
    append: async (name, index, record) => await real.append(name, index, record).finally(() => cache.delete(name)),
  }
}

const database = STORES[scheme]()
const store = database && withFaults(database)
let ca, tokens, secrets, journal

const at = (name, unlockKey) => ({ unlockKey, ...(store ? { store } : { directory: `${path}/${name}` }) })
const OPEN = {
  ca: (key) => openCa(at('ca', key)),
  tokens: (key) => openJoinTokens({ ...at('tokens', key), trustBundle: () => ca.trustBundle }),
  secrets: (key) => openSecrets({ ...at('secrets', key), ca, ...(hasPlantedBug && { store: withCache(store) }) }),
  // The first item makes the state too large for the copies that a journal keeps of a small one.
  journal: (key) =>
    openJournal({ ...at('journal', key), initial: ['large'.repeat(2000)], evolve: (ids, { id }) => [...ids, id] }),
}

const peer = (nodeId) => ({ nodeId, clusterId: ca.clusterId })
const bytesOf = async (name) => (await database.read(name, 0)).reduce((sum, { record }) => sum + record.length, 0)

const CALLS = {
  open: async (keys) => {
    ca = await OPEN.ca(keys)
    ;[tokens, secrets, journal] = await Promise.all([OPEN.tokens(keys), OPEN.secrets(keys), OPEN.journal(keys)])
  },
  create: () => tokens.create({ role: 'worker', zone: 'pay' }),
  redeem: async (token) => (await tokens.redeem(token)).nodeId,
  revoke: (id) => tokens.revoke(id),
  sign: async (nodeId) => {
    await ca.sign(await createCsr(createNodeKey()), { nodeId, role: 'worker', zone: 'pay' })
  },
  evict: (nodeId) => ca.evict(nodeId),
  put: (name, value, size = 0) => secrets.put(name, value.padEnd(size), { zones: ['pay'] }),
  remove: (name) => secrets.remove(name),
  read: async (nodeId, name) => String(await secrets.read(peer(nodeId), name)).trim(),
  grant: (taskId, nodeId) => secrets.grant({ taskId, nodeId, files: { file: 'fixed' } }),
  release: (taskId) => secrets.release(taskId),
  assigned: async (taskId, nodeId) => (await secrets.assignments(peer(nodeId), '')).includes(taskId),
  append: (id, size) => journal.append({ id, padding: 'x'.repeat(size) }),
  tail: async () => {
    await journal.sync()
    // Another append of this process may begin meanwhile.
    await pause(2)
    return [journal.state.length, journal.state.at(-1)]
  },
  events: () => journal.sync().then(() => journal.state),
  lock: (unlockKey) => Promise.all([ca, tokens, secrets, journal].map((block) => block.lock({ unlockKey }))),
  rotate: () => ca.rotateRoot().then(() => ca.nextRoot ?? ca.trustBundle),
  finish: async () => {
    await Promise.allSettled((await ca.nodes()).map(({ nodeId }) => CALLS.sign(nodeId)))
    await ca.finishRotation()
  },
  roots: () => ca.nodes().then(() => [ca.trustBundle, ca.nextRoot]),
  delayAppends: (count) => (lateAppends = count),
  blocksThatOpen: async (key) => {
    const results = await Promise.allSettled(Object.values(OPEN).map((open) => open(key)))
    return Object.keys(OPEN).filter((_, index) => results[index].status === 'fulfilled')
  },
  sizes: () =>
    store
      ? Promise.all(Object.keys(OPEN).map(bytesOf))
      : ['ca', 'tokens', 'secrets'].map((name) => statSync(`${path}/${name}/${name}.state`).size),
}

async function respond({ id, name, args }) {
  try {
    process.send({ id, value: await CALLS[name](...args) })
  } catch (error) {
    process.send({ id, code: error.code ?? 'NO_CODE', message: error.message })
  }
}
process.on('disconnect', () => process.exit()).on('message', (call) => void respond(call))
