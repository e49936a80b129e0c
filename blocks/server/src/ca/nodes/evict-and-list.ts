// `ca.evict`, `ca.setRole` and the lists of nodes. Each call reads the newest state of all processes, and a change is
// stored before its promise resolves. The rules themselves are in `decide-nodes.ts`.

import { checkArgument } from '@leastwise/base'
import type { NodeId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { NODE_ID, ROLE } from '@leastwise/identity/certificate/option-rules.ts'
import { evictionsIn } from '@leastwise/membership/eviction/eviction-book.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { Emit } from '@leastwise/storage/block/block-events.ts'
import type { OpenCa } from '../arguments/ca-types.ts'
import type { CaEvent } from '../state/events.ts'
import type { CaLog } from '../state/log.ts'
import { decideEviction, decideRole, describeNode, describeNodes } from './decide-nodes.ts'

type NodeMethods = Pick<OpenCa, 'evict' | 'evictedNodes' | 'node' | 'nodes' | 'setRole'>

/** Creates the methods of a CA that change and list its nodes. A call that changes nothing has no event. */
export function createNodeMethods(log: CaLog, lifetimeMs: number, emit: Emit | undefined): NodeMethods {
  return {
    evict: async (nodeId) => {
      checkArgument('ca.evict', 'nodeId', nodeId, NODE_ID)
      let decision: ReturnType<typeof decideEviction> = { events: [], revoked: 0 }
      await log.commit((state, times) => {
        decision = decideEviction(state, nodeId as NodeId, times, lifetimeMs)
        return decision.events
      })
      if (decision.events.length > 0)
        emit?.({ event: 'changed', operation: 'node/rm', targets: [{ kind: 'node', id: nodeId }] })
      return { revoked: decision.revoked }
    },
    setRole: async (nodeId, role) => {
      checkArgument('ca.setRole', 'nodeId', nodeId, NODE_ID)
      checkArgument('ca.setRole', 'role', role, ROLE)
      let events: readonly CaEvent[] = []
      await log.commit((state, times) => {
        events = decideRole(state, nodeId as NodeId, role, times)
        return events
      })
      const operation = role === 'manager' ? 'node/promote' : 'node/demote'
      if (events.some(({ type }) => type === 'role-changed'))
        emit?.({ event: 'changed', operation, targets: [{ kind: 'node', id: nodeId }] })
    },
    nodes: async () => describeNodes(await log.sync(), log.times()),
    evictedNodes: async () => {
      const { book } = await log.sync()
      const nodeEvictions = [...evictionsIn(book)].filter((eviction) => eviction.kind === 'node')
      nodeEvictions.sort((a, b) => a.at - b.at)
      return nodeEvictions.map(({ nodeId, at }) => ({ nodeId, evictedAt: at }))
    },
    node: async (nodeId) => {
      checkArgument('ca.node', 'nodeId', nodeId, NODE_ID)
      const state = await log.sync()
      return describeNode(state, nodeOf(state.members, nodeId), log.times())
    },
  }
}
