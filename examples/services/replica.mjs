// One replica of the server: `node replica.mjs PORT`. It serves the workers, and keeps the wanted tasks granted.
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { openIdentity } from 'leastwise/identity/node'
import { inData, SERVICE_LIFETIME_MS, ZONE } from './settings.mjs'
import { openState } from './state.mjs'

/** The secrets of each service, by the names of their files. */
const FILES = { web: {}, db: {}, billing: { login: 'billing-login' } }

const port = Number(process.argv[2])
await using state = await openState()
const { pool, unlockKey, ca, tokens, secrets } = state
await using identity = await openIdentity({ directory: inData(`replica-${port}`), unlockKey, ca })

function report(error) {
  // The other replica was faster.
  if (error.code !== 'TASK_GRANTED') console.error(`replica ${port}: ${error.message}`)
}

async function reconcile() {
  // The grants are read first. Otherwise a task that the other replica has just granted could look unwanted.
  const grantedIds = new Set((await secrets.grants()).map(({ taskId }) => taskId))
  const { rows: wanted } = await pool.query('SELECT task_id AS "taskId", service FROM wanted_tasks')
  const wantedIds = new Set(wanted.map(({ taskId }) => taskId))
  for (const taskId of grantedIds.difference(wantedIds)) await secrets.release(taskId)

  const missing = wanted.filter(({ taskId }) => !grantedIds.has(taskId))
  if (missing.length === 0) return
  const worker = (await ca.nodes()).find(({ zone }) => zone === ZONE)
  if (worker === undefined) return
  for (const { taskId, service } of missing) {
    const terms = { service, files: FILES[service], serviceLifetimeMs: SERVICE_LIFETIME_MS }
    await secrets.grant({ taskId, nodeId: worker.nodeId, ...terms }).catch(report)
  }
}

const stopping = new AbortController()
for (const name of ['SIGTERM', 'SIGINT']) process.on(name, () => stopping.abort())

await using server = identity.serveHttps({ tokens, secrets })
await once(server.listen(port, '127.0.0.1'), 'listening')
while (!stopping.signal.aborted) {
  await reconcile().catch(report)
  await sleep(1000)
}
