// What a scenario can do with the blocks, and with the manager.
import { until } from '../../../test/support/until.ts'

export const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000]
/** The lifetime of a worker's certificate on both sides. Both keep their default grace period, which is a week. */
export const LIFETIME_MS = 2 * DAY
/** The workers of this zone are temporary on both sides. */
export const TEMPORARY = { zone: 'ci', ms: 10 * MINUTE }

export interface Needs {
  /** The sum of the scenario's calls of `pass`. */
  readonly lastsMs?: number
  /** The scenario reads or copies files. The manager then has no testbed, and its clock is the real one. */
  readonly files?: true
}

export interface Worker {
  readonly id: () => string
  /** The current values of the tasks that run, sorted. */
  readonly values: () => readonly string[]
  readonly isEvicted: () => boolean
  readonly renew: () => Promise<void>
  /** Whether this worker accepts a request of another worker of the same side. */
  readonly accepts: (caller: Worker) => Promise<boolean>
  /** Keeps the worker's key in use after an eviction, as a thief would. */
  readonly steal: () => void
  readonly stop: () => Promise<void>
}

export interface Member {
  readonly id: string
  readonly zone: string | null
  readonly expiresAt: number | null
  readonly tokenId: string | undefined
}

/** The server of one side, and its workers. */
export interface Side extends AsyncDisposable {
  /** Holds the server's directory `server`, and a directory for each machine. */
  readonly home: string
  readonly unlockKey: string
  /** What `onEvent` of the server has got. */
  readonly events: readonly { readonly event: string }[]
  /** Starts the server. Only the first start may create a cluster. */
  readonly open: (unlockKey?: string) => Promise<void>
  readonly stop: () => Promise<void>
  /** Copies the state of the stopped server, and returns the function that restores it. */
  readonly backUp: () => Promise<() => Promise<void>>

  readonly createToken: (terms?: {
    readonly role?: 'manager'
    readonly zone?: string
    readonly lifetimeMs?: number
  }) => Promise<{ readonly id: string; readonly token: string }>
  readonly revokeToken: (id: string) => Promise<void>
  readonly usesOf: (id: string) => number | undefined
  /** Starts the worker on a machine. It rejects with the code `AWAITS_APPROVAL` if the worker waits for an operator. */
  readonly start: (machine: string, token?: string) => Promise<Worker>
  readonly workers: () => Promise<readonly Member[]>
  readonly evict: (id: string) => Promise<unknown>
  readonly rotateRoot: () => Promise<unknown>
  readonly isRotating: () => boolean
  readonly trustBundle: () => string

  readonly create: (name: string, value: string, zone?: string) => Promise<unknown>
  readonly update: (name: string, value: string) => Promise<unknown>
  readonly remove: (name: string) => Promise<unknown>
  /** Gives the worker a task with this secret, which runs until it is stopped. Returns the task's id. */
  readonly assign: (worker: Worker, name: string) => Promise<string>
  readonly release: (taskId: string) => Promise<unknown>
  readonly hasEnded: (taskId: string) => Promise<boolean>

  /** Moves the clock. */
  readonly pass: (ms: number) => Promise<void>
  /** Moves the clock by a small step, which ends pauses but leaves requests their time. */
  readonly tick: () => Promise<void>
}

/** Waits for a condition, while the side's clock runs. */
export async function eventually(
  { tick }: Pick<Side, 'tick'>,
  what: string,
  isDone: () => boolean | Promise<boolean>,
): Promise<void> {
  await until(what, async () => (await isDone()) || (await tick().then(() => false)))
}

/** The tasks of one worker. Each runs until its signal aborts. */
export function createTasks() {
  const readers = new Set<() => string>()
  return {
    values: () => [...readers].map((read) => read()).sort(),
    run: async (read: () => string, signal: AbortSignal): Promise<void> => {
      if (signal.aborted) return
      readers.add(read)
      await new Promise<void>((resolve) => {
        signal.addEventListener('abort', () => {
          readers.delete(read)
          resolve()
        })
      })
    },
  }
}
