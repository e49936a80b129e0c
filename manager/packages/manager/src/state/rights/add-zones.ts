import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { ClusterCommand, ClusterState } from '../cluster-state.ts'
import { ownsGrant, ownsTask, zoneOfPlace } from './zone-contents.ts'

/**
 * Adds its owner to what a command stores. So the item stays with its zone when its worker or a secret is removed, or
 * another zone takes the name of its service.
 */
export function addZones(state: ClusterState, input: ClusterCommand): ClusterCommand {
  if (input.part === 'tasks' && input.command.type === 'run') {
    const zone = nodeOf(state.membership, input.command.nodeId)?.zone
    const isOwned = zone !== undefined && ownsTask({ state, zone }, input.command)
    return isOwned ? { ...input, command: { ...input.command, ownerZone: zone } } : input
  }
  if (input.part === 'identityGrants' && input.command.type === 'grant') {
    const { grant } = input.command
    const isOwned = ownsGrant({ state, zone: grant.zone }, grant)
    return isOwned ? { ...input, command: { ...input.command, grant: { ...grant, isOwned } } } : input
  }
  if (input.part === 'services' && input.command.type === 'service-set') {
    const { service } = input.command
    const { work, nodeZone: stored } = service.current
    const nodeZone = work.nodeId === undefined ? undefined : zoneOfPlace(state, service.name, work)
    if (nodeZone === undefined || nodeZone === stored) return input
    return {
      ...input,
      command: { ...input.command, service: { ...service, current: { ...service.current, nodeZone } } },
    }
  }
  if (input.part !== 'volumes' || input.command.type !== 'volume-added') return input
  const zone = nodeOf(state.membership, input.command.nodeId)?.zone
  return zone === undefined ? input : { ...input, command: { ...input.command, zone } }
}
