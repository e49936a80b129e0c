import { createCsr, parseNodeId } from 'leastwise/identity'
import { createNodeKey } from 'leastwise/identity/node'
import { listSecrets } from 'leastwise/secrets'
import { beforeAll, describe, expect, it } from 'vitest'
import { decideCluster, emptyCluster, evolveCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import { encodePlainData } from '../../../packages/manager/src/state/log/plain-data.ts'
import { buildEvictionCommands } from '../../../packages/manager/src/state/nodes/eviction-commands.ts'
import { countActiveTasksOnNode } from '../../../packages/manager/src/state/parts/tasks/task-list.ts'
import { createSecretWithId, nodeId, runTask } from '../../cluster/support/cluster-support.ts'

const NOW = Date.UTC(2026, 10, 21, 12)
const TASKS = 2_000

const after = (state: ClusterState, orders: readonly ClusterCommand[]): ClusterState =>
  decideCluster(state, orders).reduce(evolveCluster, state)

describe('a node with two thousand tasks', () => {
  let full: ClusterState
  beforeAll(async () => {
    const { pem: csr } = await createCsr(createNodeKey())
    const admit = {
      type: 'admit',
      nodeId: parseNodeId(nodeId(1)),
      role: 'worker',
      csr,
      publicKeyHash: '0'.repeat(64),
      now: NOW,
    } as const
    full = after(emptyCluster, [{ part: 'membership', command: admit }, createSecretWithId('s1', 'one')])
    for (let task = 0; task < TASKS; task += 1) full = after(full, runTask(`t${task}`, 's1'))
    full = after(full, runTask('elsewhere', 's1', nodeId(2)))
  })

  it("evicting the node writes one small entry to the state log, and marks the secrets of the node's tasks as no longer in use", () => {
    const events = decideCluster(full, buildEvictionCommands(full, nodeId(1), 'removed by the operator', NOW))
    expect(encodePlainData(events).length).toBeLessThan(2_000)
    const left = events.reduce(evolveCluster, full)
    expect([countActiveTasksOnNode(left.tasks, nodeId(1)), countActiveTasksOnNode(left.tasks, nodeId(2))]).toEqual([
      0, 1,
    ])
    expect(left.tasks.ended.places.size).toBe(TASKS)
    expect(() => decideCluster(left, [{ part: 'secrets', command: { type: 'remove', id: 's1' } }])).toThrowCode(
      'SECRET_IN_USE',
    )
    const none = after(left, [
      { part: 'secrets', command: { type: 'release', taskId: 'elsewhere' } },
      { part: 'secrets', command: { type: 'remove', id: 's1' } },
    ])
    expect(listSecrets(none.secrets)).toEqual([])
  })
})
