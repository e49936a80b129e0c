import type { RemovalAnswer } from '../answers/common.ts'
import type {
  ListedTask,
  TaskAnswer,
  TaskDetails,
  TaskLine,
  TaskProgress,
  TaskWithNodeState,
} from '../answers/tasks.ts'
import { type Abortable, type OperationCaller, type Place, type Reading, readFirstPart } from '../calls/caller.ts'
import type { TemplateSource } from '../calls/field-kinds.ts'
import {
  type CallOperation,
  defineListOperation,
  type ListOperation,
  type NoFields,
  type OperationField,
  type OperationFields,
  type ReadOperation,
  type StreamOperation,
} from '../calls/operation.ts'
import { REQUIRED_LABELS_FIELD } from '../nodes/node-labels.ts'
import type { NewTask } from '../tasks/new-task.ts'

/** A new task, in the form that is sent in a request. */
export interface TaskRequest extends Omit<NewTask, 'secrets' | 'templates'> {
  /** The task's secrets, each as `source=NAME,target=FILE,…`. */
  readonly secrets?: readonly string[]
  readonly templates?: Readonly<Record<string, TemplateSource>>
}

/**
 * Selects tasks. A task must match every given property. If a property is a list, the task must match one of its
 * values.
 */
export interface TaskFilter {
  /** The beginning of the id. */
  readonly id?: string | readonly string[]
  readonly key?: string | readonly string[]
  /** The beginning of the id of the task's node. */
  readonly node?: string | readonly string[]
  /** The name or id of one of the task's secrets. */
  readonly secret?: string | readonly string[]
  readonly service?: string | readonly string[]
  readonly state?: TaskAnswer['state'] | readonly TaskAnswer['state'][]
}

interface TaskIdInput {
  readonly id: string
}

const taskIdField = { kind: 'id', wire: 'task', argument: 'TASK' } as const satisfies OperationField

/** The part of a request that says what a task runs. */
export type TaskDefinitionRequest = Omit<TaskRequest, 'key' | 'nodeId' | 'nodeLabels' | 'service' | 'zone'>

/** The fields and flags that describe what a task runs. */
export const TASK_DEFINITION_FIELDS: OperationFields<TaskDefinitionRequest> = {
  command: { kind: 'strings', optional: true, preset: [] },
  handler: {
    kind: 'string',
    optional: true,
    flag: '--handler NAME',
    help: 'in place of a command, the function that a node has registered under this name',
  },
  spec: { kind: 'json', optional: true, flag: '--spec JSON', help: 'the input of that function' },
  image: { kind: 'string', optional: true, flag: '--image NAME', help: 'the container image to run' },
  secrets: {
    kind: 'strings',
    optional: true,
    preset: [],
    flag: '--secret NAME|source=NAME,...',
    help: 'a secret for the task, as a file in the directory $LEASTWISE_SECRETS_DIR; with target=FILE, uid=N, gid=N, mode=0400 and version=N as needed; may be repeated',
  },
  identity: {
    kind: 'identity',
    optional: true,
    flags: [
      ['--jwt FILE=AUDIENCE', "a file with a JWT of the task's service, which is renewed; may be repeated"],
      ['--certificate FILE', "a file with a certificate of the task's service and its key, which is renewed"],
      ['--identity-lifetime DURATION', 'how long those are valid; 10m for a JWT and 1h for a certificate unless given'],
      ['--identity-uid N', 'the owner of those files, such as the user in a container'],
    ],
  },
  stopGraceMs: {
    kind: 'duration',
    optional: true,
    flag: '--stop-grace DURATION',
    zero: /^0[smhd]?$/,
    help: 'the time between SIGTERM and SIGKILL when the task is stopped; 10s unless given',
  },
  timeoutMs: {
    kind: 'duration',
    optional: true,
    flag: '--timeout DURATION',
    help: 'stop the task when it has run for this long; it has failed then',
  },
  secretSignal: {
    kind: 'string',
    optional: true,
    flag: '--secret-signal SIGNAL',
    help: 'tells the program of new values of its secrets, once it handles this signal',
  },
  templates: {
    kind: 'templates',
    optional: true,
    flag: '--template source=FILE,...',
    help: 'a file for the task, in which {{ FILE }} stands for a secret; with target=FILE, and format=json, yaml, env, shell, ini, cnf, configparser or none, as needed',
  },
  env: {
    kind: 'variables',
    optional: true,
    flag: '--env NAME=VALUE',
    help: 'a variable, in which /run/secrets/FILE is the path of a secret; {{ FILE }} is its value, which every process of the task can then read',
  },
}

const NEW_TASK_FIELDS: OperationFields<TaskRequest> = {
  nodeId: { kind: 'id', optional: true, wire: 'node', flag: '--node NODE', help: 'the id of the node that runs it' },
  zone: { kind: 'string', optional: true, flag: '--zone ZONE', help: 'run it on a node of this zone' },
  nodeLabels: REQUIRED_LABELS_FIELD,
  service: {
    kind: 'string',
    optional: true,
    flag: '--service SERVICE',
    help: 'the service to which the task belongs, for secrets that only some services can have',
  },
  key: {
    kind: 'string',
    optional: true,
    flag: '--key KEY',
    help: 'an idempotency key: if a task has this key, use that task and start no other',
  },
  ...TASK_DEFINITION_FIELDS,
}

export const runTask: CallOperation<TaskRequest, TaskWithNodeState> = {
  path: 'task/run',
  form: 'call',
  needs: 'zone',
  method: 'tasks.create',
  refusesUndefined: true,
  fields: NEW_TASK_FIELDS,
}

export const runTaskToCompletion: StreamOperation<TaskRequest, TaskLine | TaskProgress> = {
  path: 'task/run-to-its-end',
  form: 'stream',
  needs: 'zone',
  method: { reason: '`tasks.create`, `tasks.output` and `tasks.ended` do the same' },
  fields: NEW_TASK_FIELDS,
}

export const listTasks: ListOperation<TaskFilter, ListedTask> = defineListOperation({
  path: 'task/ls',
  needs: 'read',
  method: 'tasks.list',
  filters: ['id', 'key', 'node', 'secret', 'service', 'state'],
})

export const inspectTask: ReadOperation<TaskIdInput, TaskDetails> = {
  path: 'task/inspect',
  form: 'read',
  needs: 'read',
  method: 'tasks.inspect',
  fields: { id: taskIdField },
}

/** The tasks and services whose program has the value of a secret. */
export interface SecretPrograms {
  readonly taskIds: readonly string[]
  readonly services: readonly string[]
}

export const findSecretPrograms: ReadOperation<NoFields, SecretPrograms> = {
  path: 'task/secret-programs',
  form: 'read',
  needs: 'read',
  method: { reason: 'only the console needs it' },
  fields: {},
}

export const awaitTask: StreamOperation<TaskIdInput & { readonly lostAfterMs?: number }, TaskAnswer> = {
  path: 'task/wait',
  form: 'stream',
  needs: 'read',
  method: 'tasks.ended',
  fields: { id: taskIdField, lostAfterMs: { kind: 'number', optional: true } },
}

export const readTaskOutput: StreamOperation<TaskIdInput & { readonly follow?: boolean }, TaskLine> = {
  path: 'task/logs',
  form: 'stream',
  needs: 'zone',
  method: 'tasks.output',
  fields: {
    id: taskIdField,
    follow: { kind: 'boolean', optional: true, flag: '--follow', help: 'keep printing until the task ends' },
  },
}

export const removeTask: CallOperation<TaskIdInput, RemovalAnswer> = {
  path: 'task/rm',
  form: 'call',
  needs: 'zone',
  method: 'tasks.remove',
  fields: { id: taskIdField },
}

/** The calls for tasks. */
export interface TaskMethods<Where extends Place = 'here'> {
  /**
   * Starts a task. If no worker can take the task, the call waits for a worker for at most `readyWithinMs`. The default
   * is 0. For a task with a `handler` the default is two seconds, because the manager learns about a `node.run` call
   * with a short delay.
   *
   * @throws ClusterError `NO_NODE_READY` if no worker can take the task after the wait; `TASK_KEY_IN_USE` if a
   * different task has the `key`.
   *
   * @example
   * ```ts
   * await manager.secrets.create({ name: 'token', value: 'correct horse' })
   * node.run((task) => ({ message: `${task.secret('token').length} bytes` }))
   * const { id } = await manager.tasks.create({ spec: {}, secrets: { token: 'token' } }, { readyWithinMs: 10_000 })
   * assert.equal((await manager.tasks.ended(id)).message, '13 bytes')
   * ```
   */
  readonly create: (task: NewTask, options?: { readonly readyWithinMs?: number } & Abortable) => Promise<TaskAnswer>
  readonly list: (filter?: TaskFilter) => Reading<Where, readonly ListedTask[]>
  /** Describes one task, with its times and the state of its node. */
  readonly inspect: (id: string) => Reading<Where, TaskDetails>
  /**
   * Resolves when the task has ended, even if it has failed. While the task's node is disconnected, the manager cannot
   * know whether the task has ended. With `lostAfterMs`, the call stops waiting after the node has been disconnected
   * for that long. For a worker that is stopping, the call also allows time for the task's grace period.
   *
   * @throws ClusterError `NODE_LOST` after `lostAfterMs`. The task may still run on that node: remove the task before
   * you start another task for the same work.
   * @throws ClusterError `NOT_FOUND` if the task or its node is removed before the task ends. If the node was removed,
   * `list` shows the task as `orphaned`.
   *
   * @example
   * ```ts
   * agent.run('check', () => ({ exitCode: 1, message: 'the disk is full' }))
   * const { id } = await manager.tasks.create({ handler: 'check' }, { readyWithinMs: 10_000 })
   * const { state, message } = await manager.tasks.ended(id, { lostAfterMs: 60_000 })
   * assert.deepEqual([state, message], ['failed', 'the disk is full'])
   * ```
   */
  readonly ended: (id: string, options?: { readonly lostAfterMs?: number } & Abortable) => Promise<TaskAnswer>
  /**
   * Yields the task's output, line by line. With `follow`, the stream continues until the task ends. The task's secrets
   * are masked in the output. The node keeps the last MiB of output, until an hour after the task has ended.
   *
   * Masking covers the current and former values of the secrets, including each form in which a template or variable
   * contains a value. The result and the error of a function are masked too.
   *
   * @throws SwarmError `OUTPUT_FORGOTTEN` when the output is no longer stored, `OUTPUT_UNREACHABLE` when the node does
   * not answer.
   */
  readonly output: (id: string, options?: { readonly follow?: boolean } & Abortable) => AsyncIterable<TaskLine>
  /**
   * Removes the task. The node stops the task within the grace period, and then wipes the task's secrets. The call does
   * not wait for the task to stop.
   */
  readonly remove: (id: string) => Promise<void>
}

export const createTaskMethods = <Where extends Place>({
  call,
  read,
  list,
  follow,
}: OperationCaller<Where>): Omit<TaskMethods<Where>, 'create'> => ({
  list: (filter) => list(listTasks, filter),
  inspect: (id) => read(inspectTask, { id }),
  ended: async (id, options) => await readFirstPart(follow(awaitTask, { id }, options)),
  output: (id, options) => follow(readTaskOutput, { id }, options),
  remove: async (id) => {
    await call(removeTask, { id })
  },
})
