import {
  type Recoveries,
  type RecoveryCommand,
  type RecoveryEvent,
  recoveries,
  recoveryEvents,
} from '@leastwise/identity'
import type { StatePart } from '../../state-part.ts'

/** The requests of nodes that want to rejoin with an expired certificate. */
export const recoveriesStatePart: StatePart<Recoveries, RecoveryCommand, RecoveryEvent> = {
  ...recoveries,
  history: recoveryEvents,
  kinds: {
    'recovery-grace-set': { effect: 'takes', generation: 1 },
    'recovery-claimed': { effect: 'gives', generation: 1 },
    'recovery-approved': { effect: 'gives', generation: 1 },
    'recovery-forgotten': { effect: 'takes', generation: 1 },
  },
}
