import { lookUpEntry } from '@leastwise/base'
import type { AuditTarget } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { inspectSecret } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { listTokens } from '@leastwise/tokens/registry/state.ts'
import type { ClusterState } from '../cluster-state.ts'
import { findIdentityGrant } from '../parts/identity/identity-grants.ts'
import { rightsOf } from '../parts/identity/rights.ts'
import { findService } from '../parts/tasks/service-list.ts'
import { findTask } from '../parts/tasks/task-list.ts'
import { findVolumeZone } from '../parts/tasks/volumes.ts'
import { ownsGrant, ownsService, ownsTask, zoneOfPlace } from '../rights/zone-contents.ts'

/** Returns the zone of a target in one state: null if the target does not exist there, undefined if it has no zone. */
function zoneOfTarget(state: ClusterState, target: AuditTarget): string | null | undefined {
  const { kind, id = '', name = '', node, zone: given } = target
  const ifOwned = (zone: string | undefined, owns: (zone: string) => boolean): string | undefined =>
    zone !== undefined && owns(zone) ? zone : undefined
  const zoneOf = (item: { readonly zone?: string } | null | undefined): string | null | undefined =>
    item ? item.zone : null
  switch (kind) {
    case 'secret': {
      const secret = inspectSecret(state.secrets, id)
      return secret && (secret.zones?.length === 1 ? secret.zones[0] : undefined)
    }
    case 'task': {
      const task = findTask(state.tasks, id)
      if (task === null) return null
      return (
        task.ownerZone ??
        ifOwned(nodeOf(state.membership, task.nodeId)?.zone, (zone) => ownsTask({ state, zone }, task))
      )
    }
    case 'service': {
      const service = findService(state.services, name)
      if (service === null) return null
      return ifOwned(zoneOfPlace(state, name, service.current.work), (zone) => ownsService({ state, zone }, name))
    }
    case 'identity': {
      const grant = findIdentityGrant(state.identityGrants, { service: name, zone: String(given) })
      return grant && ifOwned(grant.zone, (zone) => ownsGrant({ state, zone }, grant))
    }
    case 'volume': {
      const zone = findVolumeZone(state.volumes, name, String(node))
      return zone === undefined ? null : ifOwned(zone, () => ownsService({ state, zone }, name))
    }
    case 'node':
      return zoneOf(nodeOf(state.membership, id))
    case 'token':
      // Only the target of a new token has a role. It needs no search.
      if (target['role'] !== undefined) return typeof given === 'string' ? given : undefined
      return zoneOf(listTokens(state.tokens, 0).find((token) => token.id === id))
    case 'join-rule':
      return zoneOf(lookUpEntry(state.joinRules.rules, name))
    case 'operator':
      return rightsOf(state.rights, id).zone ?? null
    default:
      return undefined
  }
}

/** Returns the zone to which all targets belong, before and after their change. Any other kind of target has none. */
export function zoneOfRecord(targets: readonly AuditTarget[], states: readonly ClusterState[]): string | undefined {
  let found: string | undefined
  for (const target of targets) {
    const zones = states.map((state) => zoneOfTarget(state, target)).filter((zone) => zone !== null)
    found ??= zones[0]
    if (found === undefined || zones.length === 0 || zones.some((zone) => zone !== found)) return undefined
  }
  return found
}
