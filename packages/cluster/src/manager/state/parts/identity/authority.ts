import {
  type AuthorityCommand,
  type AuthorityEvent,
  type AuthorityState,
  authorityEvents,
  clusterAuthority,
} from '@leastwise/identity'
import type { StatePart } from '../../state-part.ts'

/** The cluster's roots and their rotation. */
export const authorityStatePart: StatePart<AuthorityState, AuthorityCommand, AuthorityEvent> = {
  ...clusterAuthority,
  history: authorityEvents,
  kinds: {
    'authority-founded': { effect: 'gives', generation: 1 },
    'lifetime-set': { effect: 'takes', generation: 1 },
    'rotation-planned': { effect: 'gives', generation: 1 },
    'rotation-started': { effect: 'gives', generation: 1 },
    'reissue-begun': { effect: 'gives', generation: 1 },
    'batch-asked': { effect: 'gives', generation: 1 },
    'nodes-observed': { effect: 'gives', generation: 1 },
    'rotation-aborted': { effect: 'takes', generation: 1 },
    'rotation-finished': { effect: 'takes', generation: 1 },
    'rotation-reverted': { effect: 'takes', generation: 1 },
    'rotation-closed': { effect: 'takes', generation: 1 },
    'rotation-restored': { effect: 'snapshot-only' },
    'rotation-nodes-restored': { effect: 'snapshot-only' },
  },
}
