// Two sources of your own: one reads a store, and one leases a new account for each request.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { openManager } from 'leastwise'
import { Secret, SecretsError } from 'leastwise/secrets'

const store = new Map([['shop/db', 'correct horse']]) // stands for your store

const cloud = {
  read: async (path, { signal }) => {
    signal.throwIfAborted() // pass the signal to your request
    const value = store.get(path)
    if (value === undefined) throw new SecretsError('SECRET_UNKNOWN', `the store has nothing at ${path}`)
    return new Secret(new TextEncoder().encode(value))
  },
}

const HOUR_MS = 3_600_000
const accounts = new Set() // stands for the accounts of your database

const database = {
  lease: async () => {
    const id = randomUUID() // the id is stored in the log, and must not be secret
    accounts.add(id)
    return { id, value: new Secret(new TextEncoder().encode(`${id}:${randomUUID()}`)), lifetimeMs: HOUR_MS }
  },
  renew: async (id) => (accounts.has(id) ? HOUR_MS : null), // null: the lease has ended
  revoke: async (id) => void accounts.delete(id), // must also succeed for a lease that has ended
}

process.chdir(process.argv[2] ?? 'data')
const manager = await openManager({ directory: 'manager', listen: '127.0.0.1:0', sources: { cloud, database } })
const secret = await manager.secrets.create({ name: 'db-password', from: 'cloud:shop/db' })
assert.equal(secret.sizeBytes, 13)
await assert.rejects(manager.secrets.create({ name: 'other', from: 'cloud:other' }), { code: 'SECRET_UNKNOWN' })
await manager.secrets.create({ name: 'db-login', from: 'database:readonly' })
assert.equal(accounts.size, 1)
await manager.close()
