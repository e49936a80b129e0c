// Each attempt of a job is one task. The server and the worker both compute its id.
import { createHash } from 'node:crypto'

/** A task's id allows few characters, and the dot separates its parts. */
const escapePart = (text) => text.replace(/[^a-zA-Z0-9-]/g, (character) => `_${character.charCodeAt(0)}_`)

/** The ids of all tasks of a queue begin with this text. Give no other task such an id. */
export const taskIdPrefixOf = (queueName) => `queue.${escapePart(queueName)}.`

export function taskIdOf(job, attempt = job.attemptsStarted) {
  // A job's id can be too long for a task, and a later job can have the same id. The digest tells such jobs apart.
  const digest = createHash('sha256').update(`${job.timestamp} ${job.id}`).digest('hex').slice(0, 16)
  return `${taskIdPrefixOf(job.queueName)}${escapePart(job.id).slice(0, 36)}.${digest}.${attempt}`
}
