/** The message with which a worker that is stopped reports its tasks: it takes no others. */
export const WORKER_STOPS = 'the worker stops'

/** Part of the error of a task that failed because its worker was stopped. */
export const WHEN_STOPPED = 'when its worker was stopped'

/** A worker and a manager keep so many characters of a task's message. */
export const MAX_MESSAGE_CHARS = 512

/** The part of a message that is kept. No character is cut in two. */
export const cutMessage = (message: string): string =>
  message.slice(0, MAX_MESSAGE_CHARS).replace(/[\uD800-\uDBFF]$/, '')
