import { ClusterError } from '@leastwise/contract'
import { EVENT_GENERATION } from '../events/event-generation.ts'
import type { StatePart } from '../state-part.ts'

/** The data that a manager publishes about itself in the log. */
export interface ListedManager {
  /** The address at which nodes can reach the manager. */
  readonly address: string
  /** The generation (format version) of events that the manager can read. */
  readonly reads: number
  /** The ids of the keys that were in the log when the manager switched autolock on. */
  readonly unlockedKeyIds?: readonly string[]
}

/** The managers by node id. */
export type ManagersById = ReadonlyMap<string, ListedManager>

export type ManagerListCommand =
  | {
      readonly type: 'announce'
      readonly nodeId: string
      readonly address: string
      /** If true, a listed manager keeps its generation, because older replicas may share its entry. */
      readonly keepsGeneration?: boolean
    }
  | { readonly type: 'note-unlocked-keys'; readonly nodeId: string; readonly keyIds: readonly string[] }
  | { readonly type: 'withdraw'; readonly nodeId: string }

export type ManagerListEvent =
  | ({ readonly type: 'manager-announced'; readonly nodeId: string } & ListedManager)
  | { readonly type: 'manager-withdrawn'; readonly nodeId: string }

/**
 * The maximum number of managers. With more managers, a majority decision would be slower, but not safer. The list of
 * managers in a session message to a node has the same limit.
 */
// Limit: managers. Beyond it: `TOO_MANY_MANAGERS`.
export const MAX_MANAGERS = 64

/** The managers of the cluster and their addresses. */
export const managersStatePart: StatePart<ManagersById, ManagerListCommand, ManagerListEvent> = {
  initial: new Map<string, ListedManager>(),

  decide(managers: ManagersById, command: ManagerListCommand): readonly ManagerListEvent[] {
    switch (command.type) {
      case 'announce': {
        const { nodeId, address } = command
        const before = managers.get(nodeId)
        const reads =
          command.keepsGeneration === true ? Math.min(before?.reads ?? Infinity, EVENT_GENERATION) : EVENT_GENERATION
        if (before?.address === address && before.reads === reads) return []
        if (before === undefined && managers.size >= MAX_MANAGERS)
          throw new ClusterError('TOO_MANY_MANAGERS', `a cluster has at most ${MAX_MANAGERS} managers; remove one`)
        return [{ type: 'manager-announced', nodeId, ...before, address, reads }]
      }
      case 'note-unlocked-keys': {
        const { nodeId, keyIds: unlockedKeyIds } = command
        const before = managers.get(nodeId)
        return before === undefined ? [] : [{ type: 'manager-announced', nodeId, ...before, unlockedKeyIds }]
      }
      case 'withdraw':
        return managers.has(command.nodeId) ? [{ type: 'manager-withdrawn', nodeId: command.nodeId }] : []
    }
  },

  evolve(managers: ManagersById, event: ManagerListEvent): ManagersById {
    const next = new Map(managers)
    if (event.type === 'manager-withdrawn') {
      next.delete(event.nodeId)
      return next
    }
    const { type: _, nodeId, ...manager } = event
    return next.set(nodeId, manager)
  },

  *history(managers) {
    for (const [nodeId, manager] of managers) yield { type: 'manager-announced', nodeId, ...manager }
  },

  readers: { none: 'Each listed manager is a member.' },
  incidents: {
    breakIn: { unaffected: 'The removal of a manager removes its entry. The membership covers other managers.' },
    restore: { unaffected: 'Each manager announces itself at its start.' },
    retirement: (_managers, { nodeId }) => [{ commands: [{ type: 'withdraw', nodeId }] }],
  },

  kinds: {
    'manager-announced': { effect: 'gives' },
    'manager-withdrawn': { effect: 'takes' },
  },
}
