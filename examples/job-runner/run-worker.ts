// The life of a worker: it runs jobs, and says that it is alive, until it is stopped or evicted.

import { rm, writeFile } from 'node:fs/promises'
import type { OpenIdentity } from 'leastwise/identity/node'
import { receiveSecrets } from 'leastwise/secrets/node'
import type { Call } from './http.ts'
import { type Execute, runJob } from './run-job.ts'

interface WorkerOptions {
  identity: OpenIdentity
  /** The directory of the identity. */
  directory: string
  call: Call
  /** By default, the worker runs each command that the server sends. */
  execute?: Execute
}

export async function runWorker({ identity, directory, call, execute }: WorkerOptions): Promise<void> {
  const stop = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => stop.abort())
  console.log(`${identity.nodeId} is in the zone ${identity.zone}`)

  // Only a stop in good order leaves this file. So a deployment costs no job an attempt, but a crash does.
  const stoppedFile = `${directory}/stopped`
  try {
    await rm(stoppedFile)
  } catch {
    // If the server is down, the former tasks run again without a new attempt.
    await call('/crashed').catch(() => null)
  }

  const stopHeartbeats = startHeartbeats(call)
  const reason = await receiveSecrets({ identity, run: (task) => runJob(task, call, execute), signal: stop.signal })

  // All programs have ended, and their files are wiped.
  console.log(`${identity.nodeId} is ${reason}`)
  stopHeartbeats()
  // On a full disk, the next start counts as one after a crash.
  await writeFile(stoppedFile, '').catch(() => null)
}

/** Returns the function that stops the heartbeats. */
export function startHeartbeats(call: Call): () => void {
  // `receiveSecrets` reports an outage, so a failure needs no message here.
  const sendHeartbeat = () => call('/heartbeat').catch(() => null)
  const timer = setInterval(sendHeartbeat, 1000)
  void sendHeartbeat()
  return () => clearInterval(timer)
}
