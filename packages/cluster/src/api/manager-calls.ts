import type { Clock } from '@leastwise/identity'
import type {
  AwaitedTask,
  BlastRadiusAnswer,
  CaAnswer,
  MetricsAnswer,
  NewTokenAnswer,
  NodeAnswer,
  RadiusStep,
  TaskAnswer,
  TokenAnswer,
} from '../contract/answers.ts'
import type { OperatorRequest } from '../contract/operator-request.ts'
import { ClusterError, codeOf } from '../errors.ts'
import type { Operations } from '../manager/operations/find-operation.ts'
import { taskAnswer } from '../manager/operations/task-operations.ts'
import { findTask, hasEnded } from '../manager/state/parts/task-list.ts'
import type { Store } from '../manager/state/store.ts'
import { untilLost } from '../manager/tasks/lost-node.ts'
import type { TaskLine } from '../manager/tasks/task-lines.ts'
import { watchTask } from '../manager/tasks/watch-task.ts'
import { deadlineOf } from '../system/deadline.ts'
import { checkArgument, knownOptions, noneUndefined } from '../system/options.ts'
import { typedCredential } from '../system/typed-text.ts'
import { type NewTask, taskRequest } from './new-task.ts'
import { requestOf } from './request-here.ts'
import { type SecretCalls, secretCalls } from './secret-calls.ts'

/** Options of a new join token. */
export interface NewToken {
  readonly role: 'manager' | 'worker'
  /** One hour unless given. */
  readonly lifetimeMs?: number
  /** One unless given. */
  readonly uses?: number
  /** The zone of the nodes that join with it: 1 to 40 letters, digits and hyphens. Their certificates name it. */
  readonly zone?: string
}

/** The calls of a program to its manager. Lists show what is durable now. */
export interface ManagerCalls {
  readonly secrets: SecretCalls
  readonly tokens: {
    /** The token is shown here and never again. */
    readonly create: (token: NewToken) => Promise<NewTokenAnswer>
    readonly list: () => readonly TokenAnswer[]
    readonly revoke: (id: string) => Promise<void>
  }
  readonly nodes: {
    readonly list: () => readonly NodeAnswer[]
    /** Removes the node. All managers and nodes refuse it at once. Its ended tasks stay in the list, and the others become `orphaned`. */
    readonly evict: (id: string) => Promise<void>
    /** What to change if the node was stolen. With `change`, the node is removed and tokens are revoked at once. */
    readonly blastRadius: (id: string, options?: { readonly change?: boolean }) => Promise<readonly RadiusStep[]>
  }
  readonly tasks: {
    /**
     * Starts a task. If no worker is ready, it waits for one, at most `readyWithinMs`.
     *
     * @throws ClusterError `NO_NODE_READY` if there is still none.
     */
    readonly create: (
      task: NewTask,
      options?: { readonly readyWithinMs?: number; readonly signal?: AbortSignal },
    ) => Promise<TaskAnswer>
    readonly list: () => readonly TaskAnswer[]
    /**
     * Resolves when the task has ended, also if it has failed. While its node is away, nobody knows. With `lostAfterMs` you stop waiting when the node was away for so long.
     *
     * @throws ClusterError `NODE_LOST` then. The task may still run there: remove it before you start another one for the same work.
     * @throws ClusterError `NOT_FOUND` if the task is removed before its end, or its node is. In the second case `list` shows it as `orphaned`.
     */
    readonly ended: (
      id: string,
      options?: { readonly lostAfterMs?: number; readonly signal?: AbortSignal },
    ) => Promise<TaskAnswer>
    /**
     * What the task has printed, line by line; with `follow` also what it prints until it ends. Its secrets are masked. The node keeps the last MiB, until an hour after the end.
     *
     * @throws SwarmError `OUTPUT_FORGOTTEN` when it is not kept any more, `OUTPUT_UNREACHABLE` when the node does not answer.
     */
    readonly output: (
      id: string,
      options?: { readonly follow?: boolean; readonly signal?: AbortSignal },
    ) => AsyncIterable<TaskLine>
    /** Forgets the task. Its node stops it within its grace period, and then wipes its secrets; this call does not wait for that. */
    readonly remove: (id: string) => Promise<void>
  }
  /** Keeps the manager's key at each renewal, and gives its SHA-256 for the `managers` of a signed policy. `autolock.on` replaces the key. */
  readonly pinKey: () => Promise<string>
  /** Counters and gauges in the text format of Prometheus. Answer them as `text/plain; version=0.0.4`. */
  readonly metrics: () => string
  readonly autolock: {
    /** Encrypts the manager's keys under this unlock key. Keep it in a safe place first: nothing else opens the manager after a restart. It replaces an earlier one. */
    readonly on: (options: { readonly unlockKey: string }) => Promise<void>
    readonly off: () => Promise<void>
  }
}

const HOUR_MS = 60 * 60 * 1000
const LOOK_MS = 250

/** The operator's operations, in this process. */
export function managerCalls({
  store,
  operations,
  clock,
  closed,
}: {
  readonly store: Store
  readonly operations: Operations
  readonly clock: Clock
  readonly closed: AbortSignal
}): ManagerCalls {
  const ask = async (path: string, request: OperatorRequest): Promise<unknown> => {
    closed.throwIfAborted()
    return await operations.find(path)?.(request)
  }
  const read = (path: string, body: object = {}): unknown =>
    operations.here[path]?.(requestOf(body, new TextEncoder().encode(JSON.stringify(body))))
  return {
    secrets: secretCalls({ store, ask, read, clock, closed }),
    tokens: {
      create: async (token) => {
        const {
          role,
          lifetimeMs = HOUR_MS,
          uses = 1,
          zone,
        } = knownOptions('tokens.create', token, {
          lifetimeMs: 'a whole number?',
          role: "'worker' or 'manager'",
          uses: 'a whole number?',
          zone: 'a text?',
        })
        return (await ask(
          'token/create',
          requestOf({ role, ttlMs: lifetimeMs, maxUses: uses, ...(zone === undefined ? {} : { zone }) }),
        )) as NewTokenAnswer
      },
      list: () => read('token/ls') as readonly TokenAnswer[],
      revoke: async (token) => {
        checkArgument('tokens.revoke', 'id', token, 'an id')
        await ask('token/revoke', requestOf({ token }))
      },
    },
    nodes: {
      list: () => read('node/ls') as readonly NodeAnswer[],
      evict: async (node) => {
        checkArgument('nodes.evict', 'id', node, 'an id')
        await ask('node/rm', requestOf({ node }))
      },
      blastRadius: async (node, options = {}) => {
        checkArgument('nodes.blastRadius', 'id', node, 'an id')
        const { change = false } = knownOptions('nodes.blastRadius', options, { change: 'true or false?' })
        return ((await ask('node/blast-radius', requestOf({ node, change }))) as BlastRadiusAnswer).steps
      },
    },
    tasks: {
      create: async (task, options = {}) => {
        const { readyWithinMs = 0, signal } = knownOptions('tasks.create', options, {
          readyWithinMs: 'a number?',
          signal: 'an AbortSignal?',
        })
        const until = signal === undefined ? closed : AbortSignal.any([closed, signal])
        const request = requestOf(taskRequest(task))
        // One of no zone would run anywhere.
        noneUndefined('tasks.create', task)
        using deadline = deadlineOf(until, readyWithinMs, clock)
        for (;;) {
          until.throwIfAborted()
          const isLastTry = readyWithinMs <= 0 || deadline.signal.aborted
          try {
            return (await ask('task/run', request)) as TaskAnswer
          } catch (error) {
            if (codeOf(error) !== 'NO_NODE_READY' || isLastTry) throw error
            await clock.sleep(LOOK_MS, { signal: deadline.signal }).catch(() => undefined)
          }
        }
      },
      list: () => read('task/ls') as readonly TaskAnswer[],
      ended: async (id, options = {}) => {
        checkArgument('tasks.ended', 'id', id, 'an id')
        const { signal, lostAfterMs } = knownOptions('tasks.ended', options, {
          lostAfterMs: 'a number?',
          signal: 'an AbortSignal?',
        })
        const over = new AbortController()
        const until = AbortSignal.any([closed, over.signal, ...(signal === undefined ? [] : [signal])])
        // Another manager may have just created it.
        if (findTask(store.state().tasks, id) === null && !until.aborted) await store.upToDate()
        const nodeId = findTask(store.state().tasks, id)?.nodeId
        if (lostAfterMs !== undefined && nodeId !== undefined)
          untilLost(
            { store, clock, inspect: () => read('task/inspect', { task: id }) as AwaitedTask },
            lostAfterMs,
            until,
          ).catch((error: unknown) => {
            over.abort(error)
          })
        try {
          for await (const task of watchTask(store, id, until)) {
            if (task === null || task.state === 'orphaned') break
            if (hasEnded(task)) return taskAnswer(task)
          }
          until.throwIfAborted()
          throw new ClusterError(
            'NOT_FOUND',
            nodeId === undefined
              ? 'there is no such task; look at the list of tasks'
              : 'the task was removed before it ended, or its node was',
          )
        } finally {
          over.abort()
        }
      },
      output: async function* (task, options = {}) {
        checkArgument('tasks.output', 'id', task, 'an id')
        const { follow = false, signal } = knownOptions('tasks.output', options, {
          follow: 'true or false?',
          signal: 'an AbortSignal?',
        })
        const lines = (await ask('task/logs', requestOf({ task, follow }))) as (
          until: AbortSignal,
        ) => AsyncIterable<TaskLine>
        yield* lines(signal === undefined ? closed : AbortSignal.any([closed, signal]))
      },
      remove: async (task) => {
        checkArgument('tasks.remove', 'id', task, 'an id')
        await ask('task/rm', requestOf({ task }))
      },
    },
    pinKey: async () => ((await ask('node/pin', requestOf({}))) as { readonly key: string }).key,
    metrics: () => (read('metrics') as MetricsAnswer).text,
    autolock: {
      on: async (options) => {
        const given = knownOptions('autolock.on', options, { unlockKey: 'a text or bytes' })
        const unlockKey = typedCredential('unlock key', given.unlockKey)
        const { autolock } = read('ca/info') as CaAnswer
        await ask(autolock ? 'autolock/rotate' : 'autolock/on', requestOf({ unlockKey }))
      },
      off: async () => {
        await ask('autolock/off', requestOf({}))
      },
    },
  }
}
