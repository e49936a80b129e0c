// Sets up a new cluster in the folder `data`, and runs it until Ctrl-C. Then it stops all programs, and deletes that folder.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { changePassword, deploy, lockShop, waitFor } from './commands.mjs'
import { createDatabases, startDatabase, stopDatabases } from './databases.mjs'
import { inData, REPLICA_PORTS, UNLOCK_KEY_FILE, WEB_URL, ZONE } from './settings.mjs'
import { openState } from './state.mjs'

const PRIVATE = { mode: 0o600, flag: 'wx' }

function startProgram(name, ...args) {
  // With `detached`, Ctrl-C reaches only the demo, which stops the programs in order.
  const options = { cwd: import.meta.dirname, stdio: ['ignore', 'inherit', 'inherit'], detached: true }
  const child = spawn(process.execPath, args, options)
  const exited = once(child, 'exit')
  writeFileSync(inData(`${name}.pid`), String(child.pid))
  return {
    async [Symbol.asyncDispose]() {
      child.kill()
      await exited
    },
  }
}

async function createCluster({ pool, ca, tokens }) {
  writeFileSync(inData('cluster-id'), ca.clusterId)
  await pool.query(`
    CREATE TABLE wanted_tasks (slot text PRIMARY KEY, task_id text NOT NULL, service text NOT NULL);
    INSERT INTO wanted_tasks VALUES ('web', 'web', 'web'), ('db', 'db', 'db')`)
  const { token } = await tokens.create({ role: 'worker', zone: ZONE })
  writeFileSync(inData('worker.token'), token, PRIVATE)
}

async function createInvoices() {
  await using shop = await lockShop()
  return await shop.query(`
    CREATE TABLE invoices (customer text, cents integer);
    INSERT INTO invoices VALUES ('Ada', 4200);
    CREATE ROLE billing;
    GRANT SELECT ON invoices TO billing`)
}

const stopped = Promise.withResolvers()
for (const name of ['SIGTERM', 'SIGINT', 'SIGHUP']) process.on(name, stopped.resolve)

// Under root, PostgreSQL and each service have their own users, who must be able to read their folders.
process.umask(0o022)
mkdirSync(inData())
await using running = new AsyncDisposableStack()
running.defer(() => rmSync(inData(), { recursive: true }))
running.defer(stopDatabases)

await createDatabases()
await startDatabase('store')
writeFileSync(UNLOCK_KEY_FILE, generateUnlockKey(), PRIVATE)
const state = running.use(await openState({ isNew: true }))
await createCluster(state)

for (const port of REPLICA_PORTS) running.use(startProgram(`replica-${port}`, 'replica.mjs', String(port)))
await waitFor('the replicas', async () => (await state.ca.nodes()).length === REPLICA_PORTS.length)
running.use(startProgram('worker', 'worker.mjs'))

await waitFor("the shop's database", createInvoices)
await changePassword(state)
await deploy(state, 'v1')
console.log(`the shop is at ${WEB_URL}/invoices`)
await stopped.promise
