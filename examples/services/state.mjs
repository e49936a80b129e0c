// Opens the state that the replicas and the operator share: the three blocks, and the table of the wanted tasks.
import { appendFileSync, readFileSync } from 'node:fs'
import { openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { postgresStore } from 'leastwise/stores'
import { openJoinTokens } from 'leastwise/tokens/node'
import pg from 'pg'
import { inData, STORE_URL, UNLOCK_KEY_FILE } from './settings.mjs'

/** All processes of this machine append to one audit log. */
function onEvent(event) {
  appendFileSync(inData('audit.jsonl'), `${JSON.stringify(event)}\n`, { mode: 0o600 })
}

export async function openState({ isNew = false } = {}) {
  await using opened = new AsyncDisposableStack()
  const pool = new pg.Pool({ connectionString: STORE_URL, connectionTimeoutMillis: 30_000, query_timeout: 30_000 })
  pool.on('error', (error) => console.error(error.message))
  opened.defer(() => pool.end())

  const unlockKey = readFileSync(UNLOCK_KEY_FILE, 'utf8')
  const shared = { store: postgresStore(pool), unlockKey, onEvent }
  // With its id, an empty database is refused. Otherwise it would get a second CA, which no worker trusts.
  const existing = isNew ? {} : { clusterId: readFileSync(inData('cluster-id'), 'utf8') }
  const ca = opened.use(await openCa({ ...shared, ...existing }))
  const tokens = opened.use(await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle }))
  const secrets = opened.use(await openSecrets({ ...shared, ca }))

  const resources = opened.move()
  return { pool, unlockKey, ca, tokens, secrets, [Symbol.asyncDispose]: () => resources.disposeAsync() }
}
