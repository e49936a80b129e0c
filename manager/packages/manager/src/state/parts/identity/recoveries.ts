import {
  listRecoveryClaims,
  type Recoveries,
  type RecoveryCommand,
  type RecoveryEvent,
  recoveries,
  recoveryEvents,
} from '@leastwise/membership/recovery/recoveries.ts'
import type { StatePart } from '../../state-part.ts'

/** The requests of nodes that want to rejoin with an expired certificate. */
export const recoveriesStatePart: StatePart<Recoveries, RecoveryCommand, RecoveryEvent> = {
  ...recoveries,
  history: recoveryEvents,
  readers: { none: 'A node that waits is a member, and is counted with the members.' },
  incidents: {
    // The manager may have approved a node for which it has an expired key. An honest node asks again.
    breakIn: (state, { isManager }) =>
      (isManager ? listRecoveryClaims(state) : [])
        .filter(({ approvedUntil }) => approvedUntil !== null)
        .map(({ nodeId }) => ({ commands: [{ type: 'forget-recovery', nodeId }] })),
    restore: { unaffected: 'A node that waits asks again, and an approval expires after a day.' },
    retirement: { unaffected: 'The requests hold only public data.' },
  },

  kinds: {
    'recovery-grace-set': { effect: 'takes' },
    'recovery-claimed': { effect: 'gives' },
    'recovery-approved': { effect: 'gives' },
    'recovery-forgotten': { effect: 'takes' },
  },
}
