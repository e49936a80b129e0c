import { membership, membershipEvents } from '@leastwise/membership/membership/membership.ts'
import type { MembershipEvent } from '@leastwise/membership/membership/membership-events.ts'
import { listNodes, type Membership, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { describeTasksOf, reachesTasksOfZone } from '../../secrets/reach.ts'
import type { StatePart } from '../../state-part.ts'
import { say, verbatim, withWhy } from '../../wording/wording.ts'
import { listNodesCertifiedByManager } from './intermediates.ts'
import type { ClusterMembershipCommand } from './membership-command.ts'

/** The nodes, with their roles and certificates. */
export const membershipStatePart: StatePart<Membership, ClusterMembershipCommand, MembershipEvent> = {
  ...membership,
  history: membershipEvents,
  *readers(members, { secrets, isSealed }) {
    const workers = new Map<string | undefined, number>()
    for (const { nodeId, role, zone } of listNodes(members))
      if (role === 'worker') workers.set(zone, (workers.get(zone) ?? 0) + 1)
      else if (!isSealed)
        yield withWhy({ kind: 'manager', id: nodeId }, say`a manager reads every secret while it is unlocked`)
    for (const [at, secret] of secrets.entries()) {
      const why = isSealed
        ? say`it is sealed, and those with a reader key of its zone can open it`
        : say`${describeTasksOf(secret)} that is started there can get ${at === 0 ? say`it` : secret.what}`
      for (const [zone, count] of workers)
        if (reachesTasksOfZone(secret, zone))
          yield withWhy({ kind: 'workers', count, ...(zone === undefined ? {} : { zone }) }, why)
    }
  },
  incidents: {
    *breakIn(members, { nodeId, isManager }) {
      const node = nodeOf(members, nodeId)
      if (node !== null)
        yield {
          step: withWhy(
            { kind: 'identity', id: nodeId, command: ['node', 'rm', nodeId] },
            say`a thief of its key can act as this ${verbatim(node.role)}`,
          ),
          isDone: (after) => nodeOf(after, nodeId) === null,
        }
      if (isManager)
        yield {
          step: {
            kind: 'node',
            id: 'all',
            why: 'the manager may have let in, promoted or drained nodes; remove each that you do not know',
            command: ['node', 'ls'],
          },
        }
    },
    restore: () => [
      {
        step: {
          kind: 'node',
          id: 'all',
          why: 'Approve the nodes that have joined since, which node waiting lists. Nodes report later removals; check them with node ls, and remove each lost or stolen machine by its id',
          command: ['node', 'ls'],
        },
      },
    ],
    retirement: (members, { nodeId: managerId, now }) => [
      {
        commands: listNodesCertifiedByManager(members, managerId, null).map((nodeId) => ({
          type: 'request-renewal',
          nodeId,
          now,
        })),
      },
    ],
  },

  kinds: {
    'node-admitted': { effect: 'gives' },
    'renewal-requested': { effect: 'gives' },
    'renewal-received': { effect: 'gives' },
    'certificate-recorded': { effect: 'gives' },
    'role-changed': { effect: 'takes' },
    'node-evicted': { effect: 'takes' },
    'evictions-pruned': { effect: 'gives' },
    'node-restored': { effect: 'snapshot-only' },
  },
}
