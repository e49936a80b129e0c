// A process that changes a manager on a store with faults, until it is killed. It prints each acknowledged change.
import { writeSync } from 'node:fs'
import { openManager } from 'leastwise'
import { mysqlStore, sqliteStore } from 'leastwise/stores'

const { STORE_PLACE: place, UNLOCK_KEY: unlockKey } = process.env
const real = place.startsWith('mysql:')
  ? mysqlStore((await import('mysql2/promise')).createPool(place))
  : sqliteStore(place)

let calls = null
/** Some requests and answers are lost, some requests arrive after their failure, and some are sent twice. */
async function append(...given) {
  const fault = calls === null ? null : (calls += 1) % 23
  if (fault === 3) setTimeout(() => real.append(...given).catch(() => {}), 20)
  if (fault === 8 || fault === 12 || fault === 16) await real.append(...given)
  if (fault === 3 || fault === 8 || fault === 12 || fault === 20) throw new Error('the connection is lost')
  return await real.append(...given)
}
const options = { store: { ...real, append }, unlockKey }
const manager = await openManager({ ...options, listen: '127.0.0.1:0' })
calls = 0

const UNKNOWN = ['APPEND_UNKNOWN', 'ETCD_UNREACHABLE', 'ERASING_DELAYED']
async function attempt(line, change) {
  try {
    await change()
    writeSync(1, `${line}\n`)
    return true
  } catch (error) {
    if (!UNKNOWN.includes(error.code)) throw error
    return false
  }
}
for (let count = 0; ; count += 1) {
  const name = `${process.pid}.${count}`
  const value = count === 3 ? 'x'.repeat(300_000) : 'heron'
  // Each removal trims the store.
  const kind = count % 6 === 5 ? 'passing' : 'created'
  const isCreated = await attempt(`${kind} ${name}`, () => manager.secrets.create({ name, value }))
  if (isCreated && kind === 'passing') await attempt(`removed ${name}`, () => manager.secrets.remove(name))
}
