import { memoryStore, openIdentity } from 'leastwise/identity/node'
import type { Member } from './raft-cluster.ts'

/** Lets a worker join in this process, and resolves with its id. */
export async function joinWorker({ serverUrl }: Member, token: string): Promise<string> {
  await using worker = await openIdentity({ store: memoryStore(), url: serverUrl, token })
  return worker.nodeId
}
