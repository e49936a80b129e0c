import {
  type AnyOperation,
  ClusterError,
  findBlastRadius,
  type OperatorRights,
  readPublication,
  readStatus,
  readTaskCa,
  storePublication,
} from '@leastwise/contract'
import type { ClusterState } from '../../state/cluster-state.ts'
import { hasAllRights } from '../../state/parts/identity/rights.ts'
import type { Caller } from '../calls/caller-check.ts'
import { OWN_ZONE_ANSWERS } from './own-zone-answers.ts'
import { refuseHiddenItems } from './own-zone-requests.ts'
import { createAnswerFilter } from './show-answers.ts'
import { staysInZone } from './zone-commands.ts'
import { addZone, findWayOut } from './zone-requests.ts'

/** Whether an operation that usually reads would write. The first `ca/tasks` creates the keys of tasks. */
const wouldWrite = (state: ClusterState, operation: AnyOperation, input: { readonly change?: boolean }): boolean =>
  (operation === findBlastRadius && input.change === true) || (operation === readTaskCa && state.taskKeys.ring === null)

/** Adds the checks of these rights to a caller: one before each operation, and one inside each commit. */
export function limitCaller(caller: Caller, rights: OperatorRights, readState: () => ClusterState): Caller {
  if (hasAllRights(rights)) return caller
  const { zone, publishOnly = false } = rights
  const who =
    zone === undefined ? `a ${publishOnly ? 'publish-only' : 'read-only'} operator` : `an operator of the zone ${zone}`
  const refusal = (what: string): ClusterError =>
    new ClusterError('NOT_ALLOWED', `${who} may not ${what}; ask an operator with all rights`)
  return {
    ...caller,
    ...(zone === undefined ? {} : { zone }),
    ...createAnswerFilter(rights, readState),
    mayPublish: publishOnly,
    admit(operation, input) {
      if (publishOnly) {
        if (operation === readPublication || operation === storePublication) return
        // A client asks for the short status when it connects.
        if (operation === readStatus && !('cluster' in input)) return
        throw refusal(`call ${operation.path}`)
      }
      const state = readState()
      if (rights.ownZoneOnly === true && zone !== undefined) {
        const [view, shape] = [{ state, zone }, OWN_ZONE_ANSWERS[operation.path]]
        if (shape === undefined) throw refusal(`call ${operation.path}, which is about all zones`)
        refuseHiddenItems(view, operation, input)
        if (operation.form === 'list')
          Object.assign(input, { isShown: (item: never) => shape(item, view) !== undefined })
      }
      if (wouldWrite(state, operation, input))
        throw refusal(`change the cluster, as this call of ${operation.path} would`)
      if (operation.needs === 'read') return
      if (operation.needs !== 'zone' || zone === undefined) throw refusal(`call ${operation.path}`)
      const way = findWayOut({ state, zone }, operation, input)
      if (way !== null) throw refusal(way)
      addZone(zone, operation, input)
    },
    judge(state, commands) {
      caller.judge?.(state, commands)
      if (commands.every(({ part }) => publishOnly && part === 'publication')) return
      if (zone === undefined) throw refusal('change anything')
      if (!staysInZone({ state, zone }, commands))
        throw refusal('use or change what does not belong to this zone alone')
    },
  }
}
