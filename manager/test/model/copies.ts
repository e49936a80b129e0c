import { once } from 'node:events'
import type { HandledTask, TaskHandler } from 'leastwise'
import type { CopySpec, Zone } from './model.ts'

/** A copy of this version fails at its start. */
export const BROKEN_VERSION = 0

/** What happened in the function of one copy of a service. */
export interface CopyRun {
  readonly task: HandledTask<CopySpec>
  readonly nodeId: string
  readonly zone: Zone
  /** The values that it has read at its start, by the name of the secret. */
  readonly values: Readonly<Record<string, string>>
  readonly crash: () => void
  isRunning: boolean
}

/** The function of the services on one node. It records each start in `runs`. */
export const copyOf =
  (runs: CopyRun[], place: Pick<CopyRun, 'nodeId' | 'zone'>): TaskHandler<CopySpec> =>
  async (task, { signal }) => {
    const crashed = new AbortController()
    const run: CopyRun = {
      task,
      ...place,
      values: Object.fromEntries(task.spec.secrets.map((name) => [name, task.secret(name).toString()])),
      crash: () => {
        crashed.abort()
      },
      isRunning: true,
    }
    runs.push(run)
    if (!signal.aborted && task.spec.version !== BROKEN_VERSION)
      await Promise.race([once(crashed.signal, 'abort'), once(signal, 'abort')])
    run.isRunning = false
    throw signal.aborted ? signal.reason : new Error('crashed')
  }
