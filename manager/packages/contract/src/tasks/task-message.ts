import { formatDuration } from '../system/options/duration.ts'

/** The status message of a task whose worker is stopping. That worker accepts no new tasks. */
export const WORKER_STOPPING_MESSAGE = 'the worker stops'

/** Text in the error message of a task that failed because its worker was stopped. */
export const WORKER_STOPPED_ERROR_TEXT = 'when its worker was stopped'

/** Text in the error message of a task that has exceeded its time limit. */
export const TIME_LIMIT_ERROR_TEXT = 'after its time limit'

export const formatTimeLimit = (ms: number): string => (ms % 1000 === 0 ? formatDuration(ms) : `${ms} ms`)

/** Workers and managers keep at most this many characters of a task's message. */
export const MAX_TASK_MESSAGE_CHARS = 512

/** Truncates a task's message to the limit, without splitting a character. */
export const truncateTaskMessage = (message: string): string =>
  message.slice(0, MAX_TASK_MESSAGE_CHARS).replace(/[\uD800-\uDBFF]$/, '')
