import {
  type Membership,
  type MembershipCommand,
  type MembershipEvent,
  membership,
  membershipEvents,
} from '@leastwise/identity'
import type { StatePart } from '../../state-part.ts'
import { requiredEventGenerationOfJoin } from '../absences.ts'

/** The nodes, with their roles and certificates. */
export const membershipStatePart: StatePart<Membership, MembershipCommand, MembershipEvent> = {
  ...membership,
  history: membershipEvents,
  kinds: {
    'node-admitted': { effect: 'gives', generation: requiredEventGenerationOfJoin },
    'renewal-requested': { effect: 'gives', generation: 1 },
    'renewal-received': { effect: 'gives', generation: 1 },
    'certificate-recorded': { effect: 'gives', generation: 1 },
    'role-changed': { effect: 'takes', generation: 1 },
    'node-evicted': { effect: 'takes', generation: 1 },
    'evictions-pruned': { effect: 'gives', generation: 1 },
    'node-restored': { effect: 'snapshot-only' },
  },
}
