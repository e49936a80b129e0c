// A user may paste the value of a secret in the place of a program. That program must stay masked after the value is
// replaced or removed, when the state has nothing to compare it with. So each task and revision stores a mark.

import { hasStoredValue } from '../audit/program-name.ts'
import type { ClusterCommand, ClusterState } from '../cluster-state.ts'
import type { TaskDefinition } from '../parts/tasks/decide-tasks.ts'
import { findService, revisionsOf, type ServiceRevision } from '../parts/tasks/service-records.ts'

function revisionsOfService(state: ClusterState, name: string | undefined): readonly ServiceRevision[] {
  const service = name === undefined ? null : findService(state.services, name)
  if (service === null) return []
  return service.previous ? [...revisionsOf(service), service.previous.revision] : revisionsOf(service)
}

function isSecretProgram(state: ClusterState, work: TaskDefinition, serviceName: string | undefined): boolean {
  const [program] = work.command
  const isMarkedInService = revisionsOfService(state, serviceName).some(
    (revision) => revision.hasSecretProgram === true && revision.work.command[0] === program,
  )
  return isMarkedInService || hasStoredValue(work, state)
}

/** Adds `hasSecretProgram` to a new task or revision whose program has a stored value, or had one in that service. */
export function markSecretPrograms(state: ClusterState, input: ClusterCommand): ClusterCommand {
  if (input.part === 'tasks' && input.command.type === 'run') {
    if (!isSecretProgram(state, input.command, input.command.service)) return input
    return { ...input, command: { ...input.command, hasSecretProgram: true } }
  }
  if (input.part !== 'services' || input.command.type !== 'service-set') return input
  const { service } = input.command
  if (!isSecretProgram(state, service.current.work, service.name)) return input
  const current = { ...service.current, hasSecretProgram: true } as const
  return { ...input, command: { ...input.command, service: { ...service, current } } }
}
