/** The status message of a task whose worker is stopping. That worker accepts no new tasks. */
export const WORKER_STOPS = 'the worker stops'

/** Part of the error of a task that failed because its worker was stopped. */
export const WHEN_STOPPED = 'when its worker was stopped'

/** Workers and managers keep at most this many characters of a task's message. */
export const MAX_MESSAGE_CHARS = 512

/** Truncates a task's message to the limit, without splitting a character. */
export const cutMessage = (message: string): string =>
  message.slice(0, MAX_MESSAGE_CHARS).replace(/[\uD800-\uDBFF]$/, '')
