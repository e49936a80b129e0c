// One server of a service that uses examples/pure/rows.mjs. It does its job for each tenant, and prints the results.
import { setTimeout as pause } from 'node:timers/promises'
import { unlockKeyWrapper } from 'leastwise/raftlog'
import { systemRandom } from 'leastwise/raftlog/node'
import pg from 'pg'
import { changeMasterKey, readRow, writeRow } from './rows.mjs'
import { postgresTenant, SCHEMA } from './rows-postgres.mjs'

const [job, name] = process.argv.slice(2)
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })
const [former, next] = [1, 2].map((byte) => unlockKeyWrapper(Buffer.alloc(32, byte), systemRandom))

const UPSERT = 'INSERT INTO tenant_keys VALUES ($1, $2) ON CONFLICT (tenant) DO UPDATE SET keys = $2'

async function awaitRows(table, tenant, count) {
  while ((await pool.query(`SELECT FROM ${table} WHERE tenant = $1`, [tenant.id])).rowCount < count) await pause(20)
}

/** Forces the worst order: all three servers find no keys, and each saves after the one before it has written. */
async function race(tenant, save) {
  async function swapKeys(loaded, bytes) {
    await pool.query('INSERT INTO savers VALUES ($1)', [tenant.id])
    await awaitRows('savers', tenant, 3)
    await awaitRows('tenant_rows', tenant, Number(name))
    await save(loaded, bytes)
  }
  await writeRow({ ...tenant, swapKeys }, [former], name, 'intact')
}

const readAll = (tenant, key) =>
  Promise.all(name.split(',').map((each) => readRow(tenant, [key], each).catch(({ code }) => code)))

const JOBS = {
  swap: (tenant) => race(tenant, tenant.swapKeys),
  upsert: (tenant) => race(tenant, (_loaded, bytes) => pool.query(UPSERT, [tenant.id, bytes])),
  write: (tenant) => writeRow(tenant, [next, former], name, 'intact'),
  change: (tenant) => changeMasterKey(tenant, next, former),
  'read-former': (tenant) => readAll(tenant, former),
  'read-next': (tenant) => readAll(tenant, next),
}

const counts = {}
if (job === 'create') await pool.query(`${SCHEMA}; CREATE TABLE savers (tenant text)`)
else {
  const tenants = Array.from({ length: 40 }, (_, index) => postgresTenant(pool, `tenant-${index}`))
  for (const result of (await Promise.all(tenants.map(JOBS[job]))).flat()) counts[result] = (counts[result] ?? 0) + 1
}
console.log(JSON.stringify(counts))
await pool.end()
