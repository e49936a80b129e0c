// A worker in a process of its own. It tells its parent of each start. A service runs until its release.

import { once } from 'node:events'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { receiveSecrets } from 'leastwise/secrets/node'

const [url = '', token = ''] = process.argv.slice(2)
const stop = new AbortController()
process.on('disconnect', () => stop.abort())
const identity = await openIdentity({ store: memoryStore(), url, token })
process.send!(identity.nodeId)
await receiveSecrets({
  identity,
  signal: stop.signal,
  run: async ({ taskId, signal }) => {
    process.send!(taskId)
    if (taskId.startsWith('service')) await once(signal, 'abort')
  },
})
await identity.close()
