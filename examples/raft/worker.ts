// A worker's process. It knows nothing of Raft, and asks whichever member answers. Only its first start needs
// JOIN_TOKEN.

import { once } from 'node:events'
import { openIdentity } from 'leastwise/identity/node'
import { receiveSecrets, type StartingTask } from 'leastwise/secrets/node'
import { runProgram } from './command-line.ts'

const { SERVER_URLS = 'https://127.0.0.1:8443', JOIN_TOKEN: token, NODE_NAME = 'worker' } = process.env

/** Replace this with your service. The files change while it runs, and are wiped when it ends. */
async function run({ taskId, directory, signal }: StartingTask): Promise<void> {
  console.log(`the task ${taskId} has its secrets in ${directory}`)
  if (!signal.aborted) await once(signal, 'abort')
}

await runProgram(async () => {
  const identity = await openIdentity({ directory: `data/${NODE_NAME}`, url: SERVER_URLS.split(','), token })
  const stop = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => stop.abort())
  console.log(`worker ${identity.nodeId} is ready`)

  const reason = await receiveSecrets({ identity, run, signal: stop.signal })
  console.log(`worker ${identity.nodeId} is ${reason}`)
  await identity.close()
})
