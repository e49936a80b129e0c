import type { AssignmentSet } from '../../assignment-set.ts'
import { SecretsError } from '../../errors.ts'
import { createHold } from '../../hold.ts'
import type { Secret } from '../../secret.ts'
import { type PlacedSecrets, type PlaceSecretsOptions, placeSecrets } from '../place-secrets.ts'
import { type SentTask, wipeSet } from './answer.ts'
import type { Reporter } from './reporter.ts'

/** A task of {@link receiveSecrets}. */
export interface ReceivedTask {
  readonly taskId: string
  /** The directory in memory with the task's files. A new value replaces its file in one step. */
  readonly directory: string
  /** Aborts when the task is released, the node is evicted, or `receiveSecrets` is stopped. */
  readonly signal: AbortSignal
}

/** The tasks of a worker, with their files. Only one call may run at a time. Failures of the files are reported. */
export interface TaskRuns {
  /** Starts, updates and ends tasks, until they match the set. It wipes the values of the set. */
  readonly apply: (set: AssignmentSet<SentTask>) => Promise<void>
  /** Repeats what has failed, and places files again that another program has removed. */
  readonly repair: () => Promise<void>
  /** Ends all tasks, and wipes their files. Rejects if a file could not be wiped. */
  readonly close: () => Promise<void>
}

interface TaskRunParts {
  readonly run: (task: ReceivedTask) => unknown
  readonly place: PlaceSecretsOptions
  readonly report: Reporter['report']
}

interface RunningTask {
  readonly taskId: string
  readonly files: PlacedSecrets
  readonly control: AbortController
}

const staleValue = (): Error =>
  new SecretsError('SECRET_VERSION_STALE', 'a task keeps a newer value than the restored manager has; put it again')

/**
 * Returns a function that numbers the values of each set for the hold. The hold refuses a lower version, as it comes
 * from a restored manager. A later `put` must count, also if a wrong clock has made the held version far too high.
 */
function createRenumbering(): (set: AssignmentSet<SentTask>) => AssignmentSet<SentTask> {
  let known = new Map<string, { readonly sent: number; readonly given: number; readonly highest: number }>()
  return (set) => {
    const before = known
    known = new Map()
    const changes = set.changes.map((change) => {
      if (change.action !== 'update' || change.item.kind !== 'secret') return change
      const { id, valueVersion: sent = 1 } = change.item.secret
      const last = before.get(id) ?? { sent: 0, given: 0, highest: 0 }
      const given = sent === last.sent ? last.given : sent < last.sent ? sent : Math.max(sent, last.highest + 1)
      known.set(id, { sent, given, highest: Math.max(given, last.highest) })
      return { ...change, item: { ...change.item, secret: { ...change.item.secret, valueVersion: given } } }
    })
    return { ...set, changes }
  }
}

export function createTaskRuns({ run, place, report }: TaskRunParts): TaskRuns {
  const [hold, renumber] = [createHold<SentTask>(), createRenumbering()]
  const running = new Map<string, RunningTask>()
  /** The tasks whose files are missing or outdated. */
  const pending = new Set<string>()

  const reportFor = (task: { readonly taskId: string }) => (error: unknown) => report(error, task.taskId)
  const end = async (id: string): Promise<void> => {
    hold.release(id)
    running.get(id)?.control.abort()
    await running.get(id)?.files.close()
    running.delete(id)
  }
  const start = async ({ id, taskId }: SentTask, files: PlacedSecrets, control: AbortController): Promise<void> => {
    running.set(id, { taskId, files, control })
    try {
      await run({ taskId, directory: files.directory, signal: control.signal })
    } catch (error) {
      if (!control.signal.aborted) report(error, taskId)
    }
    await end(id)
  }
  const placeFiles = async (task: SentTask): Promise<void> => {
    const [known, control, values] = [running.get(task.id), new AbortController(), new Map<string, Secret>()]
    try {
      for (const { target, secretId } of task.references)
        values.set(target, await hold.reader(task.id).read(secretId, control))
      if (known === undefined) start(task, await placeSecrets(values, place), control).catch(reportFor(task))
      else await known.files.update(values)
      pending.delete(task.id)
    } catch (error) {
      // A task may end while its files are updated.
      if (hold.tasks().some(({ id }) => id === task.id)) report(error, task.taskId)
    } finally {
      for (const value of values.values()) value[Symbol.dispose]()
    }
  }
  /** Wipes first, because that may make room for the new files. */
  const settle = async (): Promise<void> => {
    const wanted = new Map(hold.tasks().map((task) => [task.id, task]))
    for (const [id, task] of [...running]) if (!wanted.has(id)) await end(id).catch(reportFor(task))
    for (const id of [...pending]) {
      const task = wanted.get(id)
      if (task === undefined) pending.delete(id)
      else await placeFiles(task)
    }
  }
  return {
    apply: async (set) => {
      try {
        const { updated, refused } = hold.apply(renumber(set))
        for (const { id } of updated) pending.add(id)
        if (refused !== undefined) report(staleValue())
      } finally {
        wipeSet(set)
      }
      await settle()
    },
    repair: async () => {
      for (const { id } of hold.tasks()) pending.add(id)
      await settle()
    },
    close: async () => {
      hold.clear()
      const outcomes = await Promise.allSettled([...running.keys()].map(end))
      for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
    },
  }
}
