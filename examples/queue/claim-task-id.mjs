// Each attempt of a job is one task. The server and the worker both compute its id.
import { createHash } from 'node:crypto'

/** A task's id allows few characters, and the dot separates its parts. */
const escapePart = (text) => text.replace(/[^a-zA-Z0-9-]/g, (character) => `_${character.charCodeAt(0)}_`)

/** A name can be too long for a task's id. The digest tells apart names that begin alike. */
const digestOf = (text) => createHash('sha256').update(text).digest('hex').slice(0, 16)

/**
 * The ids of all tasks of a queue begin with this text. Give no other task such an id. BullMQ identifies a queue by its
 * qualified name, which has the queue's `prefix` and its name.
 */
export const taskIdPrefixOf = (qualifiedName) =>
  `queue.${escapePart(qualifiedName).slice(0, 36)}.${digestOf(qualifiedName)}.`

export function taskIdOf(job, attempt = job.attemptsStarted) {
  // A later job can have the same id. The time of its creation tells such jobs apart.
  const digest = digestOf(`${job.timestamp} ${job.id}`)
  return `${taskIdPrefixOf(job.queueQualifiedName)}${escapePart(job.id).slice(0, 36)}.${digest}.${attempt}`
}
