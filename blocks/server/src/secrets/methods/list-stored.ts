// The methods `list` and `grants`. Neither returns a value, or a task of an evicted node.
//
// The catalogue is the stored state of the secrets and their grants, and `partsOf` returns its maps. `memory` is what
// the CA of this process knows without reading its store. It is live if it follows the CA's evictions.

import { listSecrets } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { partsOf, sortedTasks } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { reachOf } from '@leastwise/secrets/catalogue/reach.ts'
import { readNodes } from '../state/read-nodes.ts'
import type { OpenSecrets } from '../state/secrets-types.ts'
import type { ServerParts } from '../state/server-parts.ts'
import type { OrderedCalls } from './call-order.ts'
import { requireSecret } from './plan-changes.ts'

export function listStored(
  { ca, memory, stored }: ServerParts,
  calls: OrderedCalls,
  /** Releases the tasks of evicted nodes. */
  releaseEvicted: () => Promise<void>,
): Pick<OpenSecrets, 'grants' | 'list'> {
  return {
    list: async () => {
      const { catalogue } = await calls.sync()
      const secrets = listSecrets(catalogue).map((secret) => {
        const { name, sizeBytes, createdAt, updatedAt, valueVersion } = secret
        const { users } = requireSecret(catalogue, name)
        const { zones, services } = reachOf(secret)
        const reach = { ...(zones && { zones }), ...(services && { services }) }
        return { name, ...reach, sizeBytes, createdAt, updatedAt, version: valueVersion, users }
      })
      const findNode = await readNodes(
        ca,
        secrets.flatMap(({ users }) => users),
      )
      return secrets.map((secret) => ({
        ...secret,
        users: secret.users.filter(({ nodeId }) => findNode(nodeId) !== null),
      }))
    },
    grants: async () => {
      const { catalogue } = await calls.sync()
      const [anyNodeEntry] = partsOf(catalogue).tasksByNode.entries()
      // A lookup of any node makes the CA read its store, and so learn the evictions of other servers. The answer is
      // not needed. If that read fails, the known evictions count.
      if (anyNodeEntry !== undefined && memory.isLive) await Promise.allSettled([ca.node(anyNodeEntry[0])])
      // The release comes first, although this call is only a listing. After the event `node-removed`, an application
      // lists the grants to find the tasks that have ended. It cannot wait for their `task-ended`, which another server
      // may emit.
      await releaseEvicted()
      const { tasks, secrets } = partsOf(stored.state().catalogue)
      // `releaseEvicted` never rejects, so a failed write may have left the tasks of an evicted node in the state.
      return sortedTasks(tasks)
        .filter(({ nodeId }) => memory.isEvicted(nodeId) !== true)
        .map(({ id: taskId, nodeId, references }) => {
          const files = references.map(({ target, secretId }) => [target, secrets.get(secretId)?.name ?? ''] as const)
          return { taskId, nodeId, files: Object.fromEntries(files), ...stored.state().services.get(taskId) }
        })
    },
  }
}
