import { errorCodeOf, readServiceOutput, readTaskOutput, toPublicError } from '@leastwise/contract'
import { requireService } from '../../services/define-service.ts'
import { readTaskLines } from '../../tasks/task-lines.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import type { OperationContext } from '../operation-context.ts'
import { toServiceDetails } from './service-answer.ts'

/** The error codes that affect only one task. The output of the other tasks is still sent. */
const PER_TASK_ERROR_CODES: ReadonlySet<string | null> = new Set([
  'NOT_ALLOWED',
  'NOT_FOUND',
  'OUTPUT_FORGOTTEN',
  'OUTPUT_UNREACHABLE',
])

export const createServiceOutputHandlers = (context: OperationContext): readonly OperationHandler[] => [
  defineHandler(readServiceOutput, async ({ name }) => {
    const { endedTasks, tasks } = toServiceDetails(context, requireService(context.store.state(), name))
    await context.recordCall({ kind: 'service', name })
    const { admit } = context.store.caller
    return async function* (signal) {
      for (const { id: taskId } of [...endedTasks, ...tasks])
        try {
          // An ended copy may have run in another zone.
          admit?.(readTaskOutput, { id: taskId })
          for await (const line of readTaskLines(context, taskId, { follow: false, signal })) yield { ...line, taskId }
        } catch (error) {
          if (!PER_TASK_ERROR_CODES.has(errorCodeOf(error))) throw error
          const text = `-- ${toPublicError(error).message} --\n`
          yield { stream: 'stderr', at: context.now(), text, missed: true, taskId }
        }
    }
  }),
]
