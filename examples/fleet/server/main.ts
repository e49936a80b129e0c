// One replica of the web application.
import { postgresStore } from 'leastwise/stores'
import { pino } from 'pino'
import { createApp } from './app.ts'
import { openBlocks } from './blocks.ts'
import { createTables, openEmbeddedDatabase, openPool } from './database.ts'
import { repeat } from './repeat.ts'
import { createReplicaWatch, REPLICA_CHECK_MS } from './replicas.ts'
import { readSettings } from './settings.ts'
import { recordVersions } from './versions.ts'

const STOP_LIMIT_MS = 20_000

const log = pino()

async function runReplica(stop: AbortController): Promise<void> {
  const settings = await readSettings(process.env, log)
  const pool = settings.databaseUrl === undefined ? undefined : openPool(settings.databaseUrl, log)
  const storage =
    pool === undefined
      ? { directory: `${settings.dataDirectory}/leastwise` }
      : { store: postgresStore(pool, { prefix: 'leastwise.' }) }
  // The blocks lock their directory. They open first, so that no second process opens the embedded database.
  const blocks = await openBlocks(storage, settings, log)
  const database = pool ?? (await openEmbeddedDatabase(`${settings.dataDirectory}/tables`, log))
  await createTables(database)

  const fleet = { ...blocks, database, log }
  const app = await createApp(fleet, settings)
  const checkReplicas = createReplicaWatch(fleet)
  const backgroundJobs = [
    recordVersions(fleet, stop.signal),
    repeat({ name: 'the check of the replicas', pauseMs: REPLICA_CHECK_MS, signal: stop.signal, log }, async () => {
      if (blocks.identity.isEvicted === true) stopAsEvicted(stop)
      else await checkReplicas()
    }),
  ]
  try {
    await app.listen({ host: settings.listenAddress, port: settings.port })
    log.info({ clusterId: blocks.ca.clusterId, nodeId: blocks.identity.nodeId }, `ready at ${settings.origin}`)
    await Promise.all(backgroundJobs)
  } finally {
    stop.abort()
    await app.close()
    await blocks.close()
    await database.end()
  }
}

/** A replica that was paused or cut off for too long can serve no agent any more. Its next start is a new node. */
function stopAsEvicted(stop: AbortController): void {
  log.fatal('another replica has taken this one for crashed, and has evicted it; start it again')
  process.exitCode = 1
  stop.abort()
}

const stop = new AbortController()
process.on('SIGINT', () => stop.abort())
process.on('SIGTERM', () => stop.abort())
stop.signal.addEventListener('abort', () => setTimeout(() => process.exit(1), STOP_LIMIT_MS).unref())
process.on('warning', (warning) => log.warn({ err: warning }, warning.message))

try {
  await runReplica(stop)
} catch (error) {
  log.fatal(error)
  process.exit(1)
}
