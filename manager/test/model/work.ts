import { once } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { HandledTask, TaskHandler } from 'leastwise'
import { MARK, SECRETS, type SecretName, type TaskEnd } from './model.ts'

/** The ways in which a function ends, and the end that the manager has to show for each. */
export const ENDINGS = {
  succeeds: {
    act: (id) => ({ message: `result of ${id}` }),
    end: (id) => ({ state: 'complete', message: `result of ${id}` }),
  },
  fails: { act: () => ({ exitCode: 3 }), end: () => ({ state: 'failed', exitCode: 3 }) },
  'fails as spawn reports it': { act: () => ({ code: 4, signal: null }), end: () => ({ state: 'failed' }) },
  'returns a huge exit code': { act: () => ({ exitCode: 3_221_225_477 }), end: () => ({ state: 'failed' }) },
  'returns its secrets': { act: (_id, values) => ({ message: `had ${values}` }), end: () => ({ state: 'complete' }) },
  'throws its secrets': {
    act: (_id, values) => {
      throw new Error(`Command failed: login ${values}`)
    },
    end: () => ({ state: 'failed', exitCode: 1 }),
  },
} satisfies Record<string, { act: (id: string, values: string) => object; end: (id: string) => Partial<TaskEnd> }>

export interface Spec {
  readonly secrets: readonly SecretName[]
  readonly ending: keyof typeof ENDINGS
  /** It runs until a command lets it end. */
  readonly isLong: boolean
}

/** What happened in the function of one task. */
export interface Run {
  readonly task: HandledTask<Spec>
  /** The newest value that `watch` gave, by the name of the secret. */
  readonly watched: Map<string, string>
  readonly finish: () => void
  /** `returned`: it ended by itself. `stopped`: it ended at its signal. */
  state: 'returned' | 'running' | 'stopped'
  /** Whether it still had its secrets while it cleaned up after its signal. */
  keptSecrets: boolean
}

/** The secrets that a task can read now, by name. */
export function readable(task: HandledTask): Record<string, string> {
  const entries = SECRETS.flatMap((name) => {
    try {
      return [[name, task.secret(name).toString()] as const]
    } catch {
      return []
    }
  })
  return Object.fromEntries(entries)
}

async function watch({ task, watched }: Run, name: string): Promise<void> {
  for await (const value of task.secrets.watch(name)) watched.set(name, value.toString())
}

/** The function of every node. It records each start in `runs`. */
export const workOf =
  (runs: Run[]): TaskHandler<Spec> =>
  async (task, { signal }) => {
    const finished = new AbortController()
    const run: Run = {
      task,
      watched: new Map(),
      finish: () => {
        finished.abort()
      },
      state: 'running',
      keptSecrets: true,
    }
    runs.push(run)
    const { secrets, ending, isLong } = task.spec
    // The end of the task ends a watch with an error.
    for (const name of secrets) watch(run, name).catch(() => undefined)
    if (isLong && !signal.aborted) await Promise.race([once(finished.signal, 'abort'), once(signal, 'abort')])
    if (signal.aborted) {
      await nextTurn()
      run.keptSecrets = Object.values(readable(task)).filter((value) => value.includes(MARK)).length === secrets.length
      run.state = 'stopped'
      throw signal.reason
    }
    run.state = 'returned'
    return ENDINGS[ending].act(task.id, Object.values(readable(task)).join(' and '))
  }
