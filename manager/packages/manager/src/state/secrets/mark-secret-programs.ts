// A user may paste the value of a secret in the place of a program. That program must stay masked after the value is
// replaced or removed, when the state has nothing to compare it with. So each task and revision stores a mark.

import { hasStoredValue } from '../audit/program-name.ts'
import type { ClusterCommand, ClusterState } from '../cluster-state.ts'
import type { TaskDefinition } from '../parts/tasks/decide-tasks.ts'
import { findService, revisionsOf, type ServiceRevision } from '../parts/tasks/service-records.ts'
import { reachesZone } from '../rights/zone-contents.ts'

function revisionsOfService(state: ClusterState, name: string | undefined): readonly ServiceRevision[] {
  const service = name === undefined ? null : findService(state.services, name)
  if (service === null) return []
  return service.previous ? [...revisionsOf(service), service.previous.revision] : revisionsOf(service)
}

function isSecretProgram(state: ClusterState, work: TaskDefinition, serviceName?: string, zone?: string): boolean {
  const [program] = work.command
  const revisions = revisionsOfService(state, serviceName).filter((revision) => revision.work.command[0] === program)
  if (revisions.some(({ hasSecretProgram }) => hasSecretProgram === true)) return true
  // A program is judged once. A zone's operator may have chosen it, and the manager starts its copies with all rights.
  const wasJudged = revisions.some((revision) => revision.work.image === undefined)
  if (wasJudged) return false
  return hasStoredValue(work, state, (secretId) => zone === undefined || reachesZone({ state, zone }, secretId))
}

/**
 * Adds `hasSecretProgram` to a new task or revision whose program has a stored value, or had one in that service.
 *
 * @param callerZone - The zone to which the caller is limited. Only the values that this zone gets count then. A mark
 * would otherwise confirm a guess of another zone's value, by a later mask or by the size of the state in the metrics.
 */
export function markSecretPrograms(state: ClusterState, input: ClusterCommand, callerZone?: string): ClusterCommand {
  if (input.part === 'tasks' && input.command.type === 'run') {
    if (!isSecretProgram(state, input.command, input.command.service, callerZone)) return input
    return { ...input, command: { ...input.command, hasSecretProgram: true } }
  }
  if (input.part !== 'services' || input.command.type !== 'service-set') return input
  const { service } = input.command
  if (!isSecretProgram(state, service.current.work, service.name, callerZone)) return input
  const current = { ...service.current, hasSecretProgram: true } as const
  return { ...input, command: { ...input.command, service: { ...service, current } } }
}
