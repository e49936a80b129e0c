// The worker. It knows both replicas, and needs the token only for its first start.
import { readFile } from 'node:fs/promises'
import { openIdentity } from 'leastwise/identity/node'
import { receiveSecrets } from 'leastwise/secrets/node'
import { run } from './run.mjs'
import { inData, REPLICA_PORTS } from './settings.mjs'

await using identity = await openIdentity({
  directory: inData('worker'),
  url: REPLICA_PORTS.map((port) => `https://127.0.0.1:${port}`),
  token: ({ signal }) => readFile(inData('worker.token'), { encoding: 'utf8', signal }),
})

const stopping = new AbortController()
for (const name of ['SIGTERM', 'SIGINT']) process.on(name, () => stopping.abort())

const onError = (error) => console.error(`worker: ${error.code}: ${error.message}`)
const end = await receiveSecrets({ identity, run, onError, signal: stopping.signal })
if (end === 'evicted') console.error('worker: this node is evicted')
