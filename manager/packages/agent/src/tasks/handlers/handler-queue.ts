import { AsyncResource } from 'node:async_hooks'
import type { TaskRunOptions, Waiting } from '../checked-start.ts'
import { handlerNameOf } from './handler-registry.ts'

/**
 * The delay before the event `handler-missing` is emitted. When an application reopens its node, tasks can arrive
 * before the application has registered the handler.
 */
const HANDLER_MISSING_EVENT_DELAY_MS = 1000

/**
 * The tasks that wait until `node.run` registers their handler. These tasks have not started, so they can still run
 * after a restart of the worker.
 */
export interface HandlerQueue {
  /** Queues a task if its handler is not registered yet. Returns false if the task can start now. */
  readonly keep: (turn: Waiting) => boolean
  readonly delete: (taskId: string) => void
  readonly clear: () => void
}

/**
 * @param release - Called when a function is registered. Receives the tasks that wait for that function, in order of
 * arrival.
 */
export function createHandlerQueue(
  { handlers, announce, clock }: Pick<TaskRunOptions, 'announce' | 'clock' | 'handlers'>,
  release: (turns: readonly Waiting[]) => void,
): HandlerQueue {
  const kept = new Map<string, { readonly turn: Waiting; readonly timer: AbortController }>()
  const mustWait = ({ task }: Waiting): boolean => {
    const name = handlerNameOf(task)
    return name !== null && handlers?.byName.has(name) === false
  }
  const remove = (taskId: string): void => {
    kept.get(taskId)?.timer.abort()
    kept.delete(taskId)
  }

  const clear = (): void => {
    for (const { timer } of kept.values()) timer.abort()
    kept.clear()
  }
  const announceLater = (taskId: string): AbortController => {
    const timer = new AbortController()
    clock.sleep(HANDLER_MISSING_EVENT_DELAY_MS, { signal: timer.signal }).then(
      () => {
        announce({ event: 'handler-missing', taskId })
      },
      () => undefined,
    )
    return timer
  }
  // The release also starts other tasks, so it must not have the async context of a call of `run`.
  handlers?.added.listen(
    AsyncResource.bind(() => {
      const turns = [...kept.values()].flatMap(({ turn }) => (mustWait(turn) ? [] : [turn]))
      for (const { task } of turns) remove(task.id)
      release(turns)
    }),
  )
  return {
    keep: (turn) => {
      const { id } = turn.task
      if (!mustWait(turn)) return false
      kept.set(id, { turn, timer: kept.get(id)?.timer ?? announceLater(id) })
      return true
    },
    delete: remove,
    clear,
  }
}
