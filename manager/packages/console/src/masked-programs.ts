// A user may paste a secret's value in the place of a program. A caller with all rights gets its answers without masks,
// and the console has no values. So it asks the manager which programs to mask.
import { type ConsoleManager, SECRET_PROGRAMS, type Service, type Task, type Work } from './ports.ts'

export const MASK = '***'

/** A message may quote the program, as in "the command was not found". */
const maskText = (text: string, { command: [program = MASK] }: Work): string => text.replaceAll(program.trim(), MASK)

/** Returns a manager for one page, whose tasks and services have `***` in place of a program with a stored value. */
export function withMaskedPrograms(manager: ConsoleManager): ConsoleManager {
  const { tasks, services } = manager

  /** Call this after the items are read, so that the answer covers each of them. */
  async function readMasks() {
    const { taskIds = [], services: names = [] } = (await manager[SECRET_PROGRAMS]?.()) ?? {}
    const [maskedIds, maskedNames] = [new Set(taskIds), new Set(names)]
    function maskTask(task: Task): Task {
      if (!maskedIds.has(task.id)) return task
      return { ...task, command: [MASK], message: maskText(task.message, task) }
    }
    function maskService(service: Service): Service {
      if (!maskedNames.has(service.name)) return service
      const reason = service.reason === undefined ? {} : { reason: maskText(service.reason, service) }
      return { ...service, command: [MASK], ...reason }
    }
    return { maskTask, maskService }
  }

  const { inspect: inspectTask } = tasks
  return {
    ...manager,
    tasks: {
      list: async (filter) => (await tasks.list(filter)).map((await readMasks()).maskTask),
      ...(inspectTask && {
        inspect: async (id) => {
          const task = await inspectTask(id)
          return (await readMasks()).maskTask(task)
        },
      }),
    },
    services: {
      list: async () => (await services.list()).map((await readMasks()).maskService),
      inspect: async (name) => {
        const service = await services.inspect(name)
        const { maskTask, maskService } = await readMasks()
        return {
          ...maskService(service),
          tasks: service.tasks.map(maskTask),
          endedTasks: service.endedTasks.map(maskTask),
        }
      },
    },
  }
}
