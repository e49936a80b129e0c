import {
  type EvictionBook,
  type EvictionCommand,
  type EvictionEvent,
  evictionBook,
  evictionBookEvents,
} from '@leastwise/identity'
import type { StatePart } from '../../state-part.ts'

/**
 * The revocation list for peers that do not have the membership. The list is derived from the state of the membership
 * and of the operators.
 */
export const evictionsStatePart: StatePart<EvictionBook, EvictionCommand, EvictionEvent> = {
  ...evictionBook,
  history: evictionBookEvents,
  kinds: {
    'evictions-added': { effect: 'takes', generation: 1 },
    'ended-forgotten': { effect: 'gives', generation: 1 },
  },
}
