import { valuesOfMap } from '@leastwise/base'
import { findSecretPrograms } from '@leastwise/contract'
import { programNameOf } from '../state/audit/program-name.ts'
import type { TaskDefinition } from '../state/parts/decide-tasks.ts'
import { defineHandler, type OperationHandler } from './handler.ts'
import type { OperationContext } from './operation-context.ts'
import { MASK } from './rights/known-values.ts'

/** Names the tasks and services whose program the audit trail would mask. */
export const createSecretProgramHandlers = ({ store }: OperationContext): readonly OperationHandler[] => [
  defineHandler(findSecretPrograms, (_input, { zone }) => {
    // The answer would confirm a guess of another zone's value. Such a caller gets its own masks in each answer.
    if (zone !== undefined) return { taskIds: [], services: [] }
    const state = store.state()
    const verdicts = new Map<string, boolean>()
    function hasSecretProgram({ command: [program], image }: TaskDefinition): boolean {
      if (program === undefined || image !== undefined) return false
      const isSecret = verdicts.get(program) ?? programNameOf({ command: [program] }, state, zone) === MASK
      verdicts.set(program, isSecret)
      return isSecret
    }
    const tasks = [...valuesOfMap(state.tasks.byId)].filter(hasSecretProgram)
    const services = [...valuesOfMap(state.services.byName)].filter(({ current }) => hasSecretProgram(current.work))
    return { taskIds: tasks.map(({ id }) => id), services: services.map(({ name }) => name) }
  }),
]
