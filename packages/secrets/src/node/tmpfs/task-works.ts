// Orders the operations on the files of each task, so that a wipe never runs beside a write that would leave a file.

import { joinSignals } from '@leastwise/base'

/** A running operation on the files of a task. */
interface Work {
  /** Aborts the operation. It has no effect on an operation that was started without a signal. */
  readonly stop: (reason: Error) => void
  /** Resolves when the operation has ended. It never rejects. */
  readonly over: Promise<void>
}

/** Options for starting a {@link Work}. */
interface WorkOptions {
  /** Aborts the operation. Without a signal, the operation always runs to its end. */
  readonly signal?: AbortSignal
  /** If given, a running operation on the same task is aborted with this error. It is awaited in either case. */
  readonly stopOthers?: () => Error
}

/** Runs at most one operation at a time on the files of each task. */
export interface TaskWorks {
  /** Runs `act` after the task's running operation. `mayGoOn` throws if `act` must stop. */
  readonly run: <Result>(
    taskId: string,
    act: (mayGoOn: () => void) => Promise<Result>,
    options?: WorkOptions,
  ) => Promise<Result>
  /** The running operations by task id. */
  readonly running: ReadonlyMap<string, Work>
}

/** @param checkOpen - Throws if the mount is closed. */
export function createTaskWorks(checkOpen: () => void): TaskWorks {
  const works = new Map<string, Work>()
  const run: TaskWorks['run'] = async (taskId, act, { signal, stopOthers } = {}) => {
    for (let runningWork = works.get(taskId); runningWork !== undefined; runningWork = works.get(taskId)) {
      if (stopOthers !== undefined) runningWork.stop(stopOthers())
      await runningWork.over
    }
    using stopping = joinSignals(signal)
    const mayGoOn = (): void => {
      // The paths of an operation lead through the mount's open descriptor. After `close`, the number of that
      // descriptor may refer to another directory.
      checkOpen()
      if (signal !== undefined) stopping.signal.throwIfAborted()
    }
    mayGoOn()
    const acting = act(mayGoOn).finally(() => {
      works.delete(taskId)
    })
    const over = acting.then(
      () => undefined,
      () => undefined,
    )
    works.set(taskId, { over, stop: stopping.abort })
    return await acting
  }
  return { run, running: works }
}
