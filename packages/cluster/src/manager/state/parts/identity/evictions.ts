import {
  type EvictionBook,
  type EvictionCommand,
  type EvictionEvent,
  evictionBook,
  evictionBookEvents,
} from '@leastwise/identity'
import type { StatePart } from '../../state-part.ts'

/** The revocation list for peers that do not have the membership. It is derived from membership and operators. */
export const evictionsPart: StatePart<EvictionBook, EvictionCommand, EvictionEvent> = {
  ...evictionBook,
  history: evictionBookEvents,
  kinds: {
    'evictions-added': { effect: 'takes', generation: 1 },
    'ended-forgotten': { effect: 'gives', generation: 1 },
  },
}
