import { asError } from '@leastwise/base'
import { emitWarning } from '@leastwise/base/node/warning.ts'

/** Brings the errors of a worker to its application. */
export interface Reporter {
  readonly report: (error: unknown, taskId?: string) => void
  /**
   * Ends one round of the worker's loop, which is one poll of the server, or one heartbeat of an open poll. A warning
   * that the previous round had too is not repeated.
   */
  readonly endRound: () => void
}

/** An `onError` that throws or rejects must not stop the worker. Without `onError`, errors become warnings. */
export function createReporter(onError: ((error: Error, taskId?: string) => void) | undefined): Reporter {
  let lastRoundWarnings = new Set<string>()
  let thisRoundWarnings = new Set<string>()
  const warn = (error: unknown, taskId: string | undefined): void => {
    const taskPrefix = taskId === undefined ? '' : `task ${taskId}: `
    const text = `receiveSecrets: ${taskPrefix}${asError(error).message}`
    if (!lastRoundWarnings.has(text) && !thisRoundWarnings.has(text))
      emitWarning(text, { code: 'LEASTWISE_WORKER_ERROR' })
    thisRoundWarnings.add(text)
  }
  return {
    report: (error, taskId) => {
      if (onError === undefined) warn(error, taskId)
      else
        void Promise.resolve(asError(error))
          // `console.error` would print a second argument that is undefined.
          .then((hostError) => (taskId === undefined ? onError(hostError) : onError(hostError, taskId)))
          .catch((thrown: unknown) => warn(thrown, taskId))
    },
    endRound: () => {
      lastRoundWarnings = thisRoundWarnings
      thisRoundWarnings = new Set()
    },
  }
}
