import {
  type EvictionBook,
  type EvictionCommand,
  type EvictionEvent,
  evictionBook,
  evictionBookEvents,
} from '@leastwise/membership/eviction/eviction-book.ts'
import { evictionSequenceAfterRestore } from '../../restores/last-restore.ts'
import type { StatePart } from '../../state-part.ts'
import type { IssuersByManagerId } from '../issuer-list.ts'
import { listIntermediateEvictions } from './intermediates.ts'

/**
 * The revocation list for peers that do not have the membership. The list is derived from the state of the membership
 * and of the operators.
 */
export const evictionsStatePart: StatePart<
  EvictionBook,
  EvictionCommand,
  EvictionEvent,
  { readonly issuers: IssuersByManagerId }
> = {
  ...evictionBook,
  history: evictionBookEvents,
  readers: { none: 'An eviction only takes access away.' },
  incidents: {
    breakIn: { unaffected: 'An eviction gives no right, and cannot be taken back.' },

    // Nodes may hold eviction lists that the log has lost. They would ignore a new list with a lower number.
    restore: (_book, { now }) => [{ commands: [{ type: 'restored', sequence: evictionSequenceAfterRestore(now) }] }],
    retirement: (_book, { cluster, nodeId, now }) => [
      { commands: [{ type: 'add', evictions: listIntermediateEvictions(cluster.issuers, nodeId, now, null) }] },
    ],
  },

  kinds: {
    'evictions-added': { effect: 'takes' },
    'ended-forgotten': { effect: 'gives' },
  },
}
