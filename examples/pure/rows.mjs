// Encrypts the rows of one tenant, in a database that several servers share. `rows-postgres.mjs` has the queries.
import { openEnvelope } from 'leastwise/raftlog'
import { nodeCipherSuite, systemRandom } from 'leastwise/raftlog/node'

/** The tenant has another master key, or another server has saved its keys first. */
const RETRIED_CODES = ['KEYS_WRONG', 'LOG_BUSY', 'STORE_FAILED']

async function open(tenant, unlockKey) {
  let loaded = null
  return await openEnvelope({
    clusterId: 'shop',
    logId: tenant.id,
    keys: {
      load: async () => (loaded = await tenant.loadKeys()),
      // An upsert would delete the data key of another server. The envelope notices if this swap changes nothing.
      save: (bytes) => tenant.swapKeys(loaded, bytes),
    },
    unlockKey,
    create: !(await tenant.hasRows()),
    suite: nodeCipherSuite,
    random: systemRandom,
  })
}

/** Tries each key twice, because another server may save the tenant's keys between two attempts. */
async function withEnvelope(tenant, masterKeys, use) {
  let failure = new Error('masterKeys is empty')
  for (const key of [...masterKeys, ...masterKeys]) {
    let envelope
    try {
      envelope = await open(tenant, key)
      return use(envelope)
    } catch (error) {
      if (!RETRIED_CODES.includes(error.code)) throw error
      failure = error
    } finally {
      envelope?.[Symbol.dispose]()
    }
  }
  throw failure
}

/** `masterKeys` is a list of key wrappers. A new tenant gets the first one. */
export async function writeRow(tenant, masterKeys, name, text) {
  const record = await withEnvelope(tenant, masterKeys, (envelope) => envelope.encrypt(name, Buffer.from(text)))
  await tenant.putRow(name, record)
}

export async function readRow(tenant, masterKeys, name) {
  // Read the row first, so that the keys are not older than it.
  const record = await tenant.getRow(name)
  if (record === null) return null
  return await withEnvelope(tenant, masterKeys, (envelope) => Buffer.from(envelope.decrypt(name, record)).toString())
}

/** Only one job may call this, after all servers have both keys. It can be repeated. */
export async function changeMasterKey(tenant, next, former) {
  const envelope = await open(tenant, [next, former])
  envelope[Symbol.dispose]()
}
