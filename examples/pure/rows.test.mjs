import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { setImmediate as roundTrip } from 'node:timers/promises'
import { unlockKeyWrapper } from 'leastwise/raftlog'
import { systemRandom } from 'leastwise/raftlog/node'
import { changeMasterKey, readRow, writeRow } from './rows.mjs'

// For a key in a variable, pass Buffer.from(text, 'hex') or Buffer.from(text, 'base64').
const masterKey = unlockKeyWrapper(randomBytes(32), systemRandom)
const nextKey = unlockKeyWrapper(randomBytes(32), systemRandom)

/** Stands for `postgresTenant` of `rows-postgres.mjs`. */
function memoryTenant() {
  const rows = new Map()
  let keys = null
  return {
    id: 'tenant-1',
    loadKeys: async () => keys,
    swapKeys: async (loaded, bytes) => {
      await roundTrip()
      if (keys === loaded) keys = bytes
    },
    hasRows: async () => rows.size > 0,
    getRow: async (name) => rows.get(name) ?? null,
    putRow: async (name, record) => rows.set(name, record),
  }
}

test('two servers write the first rows of a tenant at once', async () => {
  const tenant = memoryTenant()

  await Promise.all([writeRow(tenant, [masterKey], 'smtp', 'one'), writeRow(tenant, [masterKey], 'ldap', 'two')])

  assert.equal(await readRow(tenant, [masterKey], 'smtp'), 'one')
  assert.equal(await readRow(tenant, [masterKey], 'ldap'), 'two')
})

test('the master key changes while the servers run', async () => {
  const tenant = memoryTenant()

  // Deploy [masterKey, nextKey] to all servers, and then [nextKey, masterKey].
  await writeRow(tenant, [masterKey, nextKey], 'smtp', 'one')
  assert.equal(await readRow(tenant, [nextKey, masterKey], 'smtp'), 'one')
  // One job then changes the key of each tenant. Afterwards, deploy nextKey alone.
  await changeMasterKey(tenant, nextKey, masterKey)

  assert.equal(await readRow(tenant, [nextKey], 'smtp'), 'one')
  await assert.rejects(readRow(tenant, [masterKey], 'smtp'), { code: 'KEYS_WRONG' })
})

test('a tenant that has rows gets no new keys in place of lost ones', async () => {
  const tenant = memoryTenant()
  await writeRow(tenant, [masterKey], 'smtp', 'one')

  await tenant.swapKeys(await tenant.loadKeys(), null)

  await assert.rejects(writeRow(tenant, [masterKey], 'ldap', 'two'), { code: 'LOG_MISSING' })
})
