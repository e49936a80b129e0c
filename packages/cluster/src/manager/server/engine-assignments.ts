import type { AssignmentChange, AssignmentSet, Task } from '@leastwise/swarm'
import { containerFileMode } from '../../contract/container-task.ts'

/** An engine expands Go templates in variables. */
const escapeGoTemplate = (text: string): string => text.replaceAll('{{', '{{"{{"}}')

/** Converts a task with an image to the form in which a stock Docker engine runs it as a worker would. */
function toDockerEngineTask(task: Task, sentSecretIds: ReadonlySet<string>): Task {
  const { container } = task
  if (container.image === '') return task
  return {
    ...task,
    container: {
      ...container,
      // The words replace the command of the image, and not its entry point.
      command: [],
      args: container.command,
      env: container.env.map(escapeGoTemplate),
      secrets: container.secrets.map((file) => ({
        ...file,
        // A pinned version is sent under an id of its own, which an engine does not derive.
        secretId: sentSecretIds.has(`${file.secretId}.${task.id}`) ? `${file.secretId}.${task.id}` : file.secretId,
        uid: file.uid || '0',
        gid: file.gid || '0',
        mode: containerFileMode(file),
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

/** Converts the assignments of a stock engine. Unlike a generator, the result can be ended while it waits for a set. */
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
