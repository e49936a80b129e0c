import { containerFileMode } from '@leastwise/contract'
import type { AssignmentChange, AssignmentSet, Task } from '@leastwise/swarm'

/** Escapes `{{`, because a Docker engine expands Go templates in environment variables. */
const escapeGoTemplate = (text: string): string => text.replaceAll('{{', '{{"{{"}}')

/**
 * Converts a task with an image for an unmodified Docker engine, so that the engine runs the task in the same way as a
 * worker.
 */
function toDockerEngineTask(task: Task, sentSecretIds: ReadonlySet<string>): Task {
  const { container } = task
  if (container.image === '') return task
  return {
    ...task,
    container: {
      ...container,
      // The task's command goes into `args`, so that it replaces the image's `CMD` and keeps the image's `ENTRYPOINT`.
      command: [],
      args: container.command,
      env: container.env.map(escapeGoTemplate),
      secrets: container.secrets.map((file) => ({
        ...file,
        // A pinned version is sent under a separate secret id. A Docker engine does not derive that id, so the id is
        // set here.
        secretId: sentSecretIds.has(`${file.secretId}.${task.id}`) ? `${file.secretId}.${task.id}` : file.secretId,
        uid: file.uid || '0',
        gid: file.gid || '0',
        mode: containerFileMode(file),
        isModeGiven: false,
      })),
    },
  }
}

function toDockerEngineAssignmentSet(set: AssignmentSet): AssignmentSet {
  const items = set.changes.flatMap((change) => (change.action === 'update' ? [change.item] : []))
  const secretIds = new Set(items.flatMap((item) => (item.kind === 'secret' ? [item.secret.id] : [])))
  const convert = (change: AssignmentChange): AssignmentChange =>
    change.action === 'update' && change.item.kind === 'task'
      ? { action: 'update', item: { kind: 'task', task: toDockerEngineTask(change.item.task, secretIds) } }
      : change
  return { ...set, changes: set.changes.map(convert) }
}

type AssignmentSets = AsyncIterableIterator<AssignmentSet, void, void>

/**
 * Converts assignment sets for an unmodified Docker engine. The result is not a generator, because a generator cannot
 * be ended while it waits for the next set.
 */
export function toDockerEngineAssignments(sets: AssignmentSets): AssignmentSets {
  const converted: AssignmentSets = {
    next: async () => {
      const result = await sets.next()
      return result.done === true ? result : { value: toDockerEngineAssignmentSet(result.value) }
    },
    return: async () => (await sets.return?.()) ?? { done: true, value: undefined },
    [Symbol.asyncIterator]: () => converted,
  }
  return converted
}
