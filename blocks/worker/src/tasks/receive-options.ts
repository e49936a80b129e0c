import type { Agent } from 'node:https'
import {
  type Clock,
  checkArgument,
  copyArgument,
  FUNCTION,
  OBJECT,
  optional,
  type Rules,
  readOptions,
  WHOLE_NUMBER,
} from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { ABORT_SIGNAL } from '@leastwise/secrets/delivery/mount-rules.ts'
import { checkUser } from '@leastwise/secrets/reference.ts'
import { PLACE_SECRETS_OPTIONS, type PlaceSecretsOptions } from '../placing/place-secrets.ts'
import type { ReceivedTask, StartingTask } from './task-types.ts'

/**
 * Options of {@link receiveSecrets} for a worker with your own transport (`ask`). {@link ReceiveOptions} fits each
 * call.
 */
export interface ReceiveSecretsOptions extends PlaceSecretsOptions {
  /**
   * The worker's result of `openIdentity`. `receiveSecrets` passes each eviction list on to it. From those lists, the
   * identity also learns of a new role and a new root.
   */
  readonly identity: {
    readonly nodeId: string
    readonly isEvicted?: boolean
    readonly clientOptions: () => { readonly agent: Agent }
    readonly updateEvictions: (list: string) => Promise<void>
    readonly renewNow: () => Promise<void>
  }
  /**
   * Your own transport. It sends `after` to your server, with the given `agent` and `signal`. The server calls
   * `secrets.assignments(peer, after)`, and `ask` returns that text. If the server refuses, throw an error that has the
   * server's error code as its `code` or its message.
   */
  readonly ask: (
    after: string,
    options: { readonly agent: Agent; readonly signal: AbortSignal },
  ) => Promise<string | Uint8Array>
  /**
   * Your function for a task. It is called once for each grant. The task lasts until `run` has resolved, and the task's
   * programs have ended. A `ChildProcess` that `run` returns counts as such a program. If `run` throws, the task ends
   * at once. The code in `run` is not isolated from other tasks: use `task.start` for that.
   */
  readonly run: (task: ReceivedTask) => unknown
  /**
   * Gets each failed request to the server, each error of `run`, and each failure to write a task's files. An error of
   * one task comes with `taskId`. Without `onError`, the process emits a warning for each new error.
   */
  readonly onError?: (error: Error, taskId?: string) => void
  /**
   * The time that a released or stopped task has between SIGTERM and SIGKILL. The task keeps its files until then. The
   * default is 10 seconds, or 0 with your own transport. A program of `task.start` may have its own. An evicted worker
   * kills its tasks at once.
   */
  readonly stopGraceMs?: number
  /**
   * How long running tasks may go on after `signal` has aborted. The default is 0. No new task begins meanwhile. A task
   * that does not finish in time is stopped. It stays assigned, and runs again at the worker's next start. In `run`,
   * watch `task.signal` and not the worker's `signal`. Otherwise the task ends as soon as the worker's `signal` aborts.
   */
  readonly drainMs?: number
  /** Stops the worker. Its tasks are stopped after `drainMs`, and the call then resolves with `'stopped'`. */
  readonly signal?: AbortSignal
  /** A clock for tests. The default is the system's clock. */
  readonly clock?: Clock
}

/**
 * Options of {@link receiveSecrets}. Without `ask`, the worker calls the server at the `url` of its identity. It
 * reports each task that finishes or fails, and the server releases that task. A task that this node could not start
 * stays assigned.
 */
export interface ReceiveOptions
  extends Omit<ReceiveSecretsOptions, 'ask' | 'run'>,
    Partial<Pick<ReceiveSecretsOptions, 'ask'>> {
  /** As {@link ReceiveSecretsOptions.run}. The task also has `start` and `swappable`. */
  readonly run: (task: StartingTask) => unknown
}

const OPTIONS: Rules<ReceiveOptions> = /* @__PURE__ */ (() => ({
  identity: OBJECT,
  ask: optional(FUNCTION),
  stopGraceMs: optional(WHOLE_NUMBER),
  drainMs: optional(WHOLE_NUMBER),
  run: FUNCTION,
  onError: optional(FUNCTION),
  signal: optional(ABORT_SIGNAL),
  clock: optional(OBJECT),
  ...PLACE_SECRETS_OPTIONS,
}))()

/** Returns a checked copy of the options, which the caller can no longer change. */
export function readReceiveOptions(givenOptions: ReceiveOptions): ReceiveOptions {
  const options = readOptions('receiveSecrets', copyArgument(givenOptions), OPTIONS)
  const { identity, owner, clock = systemClock } = options
  for (const method of ['clientOptions', 'updateEvictions', 'renewNow'] as const)
    checkArgument('receiveSecrets', `identity.${method}`, identity[method], FUNCTION)
  for (const method of ['now', 'sleep'] as const)
    checkArgument('receiveSecrets', `clock.${method}`, clock[method], FUNCTION)
  if (owner === undefined) return options
  checkUser('owner', owner)
  // The owner may be an instance of a class, such as a user of an ORM. Such an object is not copied, so its ids are.
  return Object.assign(options, { owner: { uid: owner.uid, gid: owner.gid } })
}
