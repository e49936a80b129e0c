import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { setImmediate as roundTrip } from 'node:timers/promises'
import { openEnvelope, unlockKeyWrapper } from 'leastwise/raftlog'
import { nodeCipherSuite, systemRandom } from 'leastwise/raftlog/node'

// For a key in a variable, pass Buffer.from(text, 'hex') or Buffer.from(text, 'base64').
const masterKey = unlockKeyWrapper(randomBytes(32), systemRandom)

/** Stands for one tenant in a database that several servers share. */
const createTenant = () => ({ id: 'tenant-1', keys: null, rows: new Map() })

async function open(tenant, unlockKey) {
  let loaded = null
  const keys = {
    load: async () => {
      loaded = tenant.keys
      return loaded
    },
    // UPDATE tenants SET keys = $bytes WHERE id = $id AND keys IS NOT DISTINCT FROM $loaded
    save: async (bytes) => {
      await roundTrip()
      if (tenant.keys === loaded) tenant.keys = bytes
    },
  }
  const options = { clusterId: 'shop', logId: tenant.id, keys, unlockKey, suite: nodeCipherSuite, random: systemRandom }
  try {
    return await openEnvelope({ ...options, create: tenant.rows.size === 0 })
  } catch (error) {
    if (error.code !== 'LOG_BUSY' && error.code !== 'STORE_FAILED') throw error
    return await openEnvelope(options) // Another server has saved its keys first.
  }
}

/** Unlike the pair `[next, former]`, this never changes the master key. */
async function openWithAny(tenant, [key, ...others]) {
  try {
    return await open(tenant, key)
  } catch (error) {
    if (error.code !== 'KEYS_WRONG' || others.length === 0) throw error
    return await openWithAny(tenant, others)
  }
}

async function write(tenant, masterKeys, name, text) {
  const envelope = await openWithAny(tenant, masterKeys)
  tenant.rows.set(name, Buffer.from(envelope.encrypt(name, Buffer.from(text))).toString('base64'))
}

async function read(tenant, masterKeys, name) {
  const record = Buffer.from(tenant.rows.get(name), 'base64') // Read it first, so that the keys are not older.
  const envelope = await openWithAny(tenant, masterKeys)
  return Buffer.from(envelope.decrypt(name, record)).toString()
}

test('two servers write the first rows of a tenant at once', async () => {
  const tenant = createTenant()

  await Promise.all([write(tenant, [masterKey], 'smtp', 'one'), write(tenant, [masterKey], 'ldap', 'two')])

  assert.equal(await read(tenant, [masterKey], 'smtp'), 'one')
  assert.equal(await read(tenant, [masterKey], 'ldap'), 'two')
})

test('the master key changes while the servers run', async () => {
  const tenant = createTenant()
  const nextKey = unlockKeyWrapper(randomBytes(32), systemRandom)

  // Deploy [masterKey, nextKey] to all servers, and then [nextKey, masterKey].
  await write(tenant, [masterKey, nextKey], 'smtp', 'one')
  assert.equal(await read(tenant, [nextKey, masterKey], 'smtp'), 'one')
  // One job then opens each tenant with the pair. Afterwards, deploy nextKey alone.
  await open(tenant, [nextKey, masterKey])

  assert.equal(await read(tenant, [nextKey], 'smtp'), 'one')
})
