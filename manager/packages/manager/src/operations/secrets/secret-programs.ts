import { valuesOfMap } from '@leastwise/base'
import { findSecretPrograms } from '@leastwise/contract'
import { hasStoredValue } from '../../state/audit/program-name.ts'
import type { TaskDefinition } from '../../state/parts/tasks/decide-tasks.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import type { OperationContext } from '../operation-context.ts'

/** Names the tasks and services whose program has the value of a secret, or had one when they were stored. */
export const createSecretProgramHandlers = ({ store }: OperationContext): readonly OperationHandler[] => [
  defineHandler(findSecretPrograms, (_input, { zone }) => {
    // The answer would confirm a guess of another zone's value. Such a caller gets its own masks in each answer.
    if (zone !== undefined) return { taskIds: [], services: [] }
    const state = store.state()
    const verdicts = new Map<string, boolean>()
    function hasValueNow(work: TaskDefinition): boolean {
      const [program] = work.command
      if (program === undefined || work.image !== undefined) return false
      return verdicts.getOrInsertComputed(program, () => hasStoredValue(work, state))
    }
    const tasks = [...valuesOfMap(state.tasks.byId)].filter((task) => task.hasSecretProgram ?? hasValueNow(task))
    const services = [...valuesOfMap(state.services.byName)].filter(
      ({ current }) => current.hasSecretProgram ?? hasValueNow(current.work),
    )
    return { taskIds: tasks.map(({ id }) => id), services: services.map(({ name }) => name) }
  }),
]
