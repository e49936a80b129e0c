// The job runner's server, with the routes for signed files. Its standard output is the audit log.

import { readFile } from 'node:fs/promises'
import { openCluster } from '../job-runner/cluster.ts'
import { createServer } from '../job-runner/routes.ts'
import { runServer } from '../job-runner/run-server.ts'
import { openSignedFiles } from './signed-files.ts'

const { UNLOCK_KEY_FILE = 'unlock.key' } = process.env

const unlockKey = await readFile(UNLOCK_KEY_FILE, 'utf8')
const cluster = await openCluster({
  storageOf: (block) => ({ directory: `data/server/${block}` }),
  unlockKey,
  offlineAfterMs: 10_000,
  onEvent: (event) => console.log(JSON.stringify(event)),
})
const signedFiles = await openSignedFiles({ directory: 'data/server/signed', unlockKey })

await runServer(cluster, createServer(cluster, signedFiles.routes))
await signedFiles.close()
await cluster.close()
