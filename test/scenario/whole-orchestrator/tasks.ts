import { createHold, decodeAssignmentSet, type GrantedTask } from 'leastwise/secrets'
import { placeSecrets } from 'leastwise/secrets/node'

/** Starts the program of a task, which finds its secrets in the directory. Returns a function that stops it. */
export type StartTask = (id: string, directory: string) => () => void

/** The tasks of a worker. Their secrets are only in memory, and each task has a directory of its own on a tmpfs. */
export function createTasks(start: StartTask) {
  const hold = createHold<GrantedTask>()
  const running = new Map<string, { files: Awaited<ReturnType<typeof placeSecrets>>; stop: () => void }>()
  const end = async (id: string): Promise<void> => {
    running.get(id)?.stop()
    await running.get(id)?.files.close()
    running.delete(id)
  }
  async function place({ id, references }: GrantedTask): Promise<void> {
    const [reader, signal, values] = [hold.reader(id), AbortSignal.timeout(5000), new Map()]
    for (const { target, secretId } of references) values.set(target, await reader.read(secretId, { signal }))
    const files = running.get(id)?.files
    if (files !== undefined) await files.update(values)
    else await placeSecrets(values).then((files) => running.set(id, { files, stop: start(id, files.directory) }))
    for (const value of values.values()) value[Symbol.dispose]()
  }
  return {
    /** Starts, updates and stops tasks, until they match the assignments from a manager. */
    follow: async (assignments: string): Promise<void> => {
      for (const id of hold.apply(decodeAssignmentSet(assignments)).removed) await end(id)
      for (const task of hold.tasks()) await place(task)
    },
    close: async (): Promise<void> => {
      for (const id of running.keys()) await end(id)
      hold.clear()
    },
  }
}
