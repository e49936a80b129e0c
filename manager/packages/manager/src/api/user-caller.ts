import {
  ClusterError,
  followEvents,
  type OperatorRights,
  refuseUndefinedRights,
  validateOptions,
} from '@leastwise/contract'
import { MAX_OPERATOR_NAME_LENGTH } from '@leastwise/membership/operator/operators.ts'
import { type Caller, showParts } from '../operations/calls/caller-check.ts'
import { limitCaller } from '../operations/rights/limit-caller.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { parseRights } from '../state/parts/identity/rights.ts'

/** Validates the argument of `manager.as`, and returns the caller for that user. */
export function callerOfUser(user: OperatorRights & { readonly name: string }, readState: () => ClusterState): Caller {
  const { name } = validateOptions('manager.as', user, {
    name: 'a string',
    zone: 'a string?',
    ownZoneOnly: 'true or false?',
    readOnly: 'true or false?',
    publishOnly: 'true or false?',
  })
  refuseUndefinedRights('manager.as', user)
  if (name.length > MAX_OPERATOR_NAME_LENGTH || !/^\P{Cc}+$/u.test(name))
    throw new ClusterError(
      'USAGE',
      `the name of a user has 1 to ${MAX_OPERATOR_NAME_LENGTH} printable characters; correct it`,
    )
  return limitCaller({ by: { kind: 'program', name } }, parseRights(user), readState)
}

/** Returns the events that a user may see. The rights are those of the operation `events`. */
export const readEventsAs = <Event>(
  caller: Caller,
  events: AsyncGenerator<Event, void, void>,
): AsyncGenerator<Event, void, void> =>
  showParts(caller, followEvents, {}, () => {
    caller.admit?.(followEvents, {})
    return events
  })
