import { nodeOf, parseZone } from '@leastwise/identity'
import { parseService } from '@leastwise/secrets'
import { createId } from '@leastwise/tokens'
import { systemRandom } from '@leastwise/tokens/node'
import type { ListedTask, TaskAnswer, TaskWithNodeState } from '../../contract/answers/tasks.ts'
import {
  awaitTask,
  inspectTask,
  listTasks,
  readOutput,
  removeTask,
  runTask,
  runTaskToItsEnd,
  type TaskRequest,
} from '../../contract/operations/tasks.ts'
import { parseSignal } from '../../contract/secret-signal.ts'
import { ClusterError } from '../../errors.ts'
import { mapValues } from '../../storage/shared-map.ts'
import { findNode } from '../nodes/find-node.ts'
import { parseSourcedReference } from '../secrets/sources/sourced-reference.ts'
import type { FetchedTaskSecrets } from '../secrets/sources/take-values.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { findTask, hasTaskEnded, TASK_STATES, type TaskRecord, type TaskSecret } from '../state/parts/task-list.ts'
import { chooseNode } from '../tasks/choose-node.ts'
import { findTaskByPrefix } from '../tasks/find-task.ts'
import { readTaskLines } from '../tasks/task-lines.ts'
import { parseTaskEnvironment, parseTaskTemplates } from '../tasks/task-templates.ts'
import { followTaskUntilEnd } from '../tasks/task-to-its-end.ts'
import { waitForTaskEnd } from '../tasks/wait-for-end.ts'
import { defineHandler, type OperationHandler, withoutLogCatchUp } from './handler.ts'
import { answerListRequest, timeSortKey } from './lists.ts'
import { nodeStateOf } from './node-answer.ts'
import type { OperationContext } from './operation-context.ts'
import { findSecret } from './secret-operations.ts'

export const toTaskAnswer = (task: TaskRecord): TaskAnswer => ({
  id: task.id,
  nodeId: task.nodeId,
  command: task.command,
  secrets: task.secrets.map(({ name, target }) => ({ name, target })),
  state: task.state,
  exitCode: task.exitCode,
  message: task.message,
  createdAt: task.createdAt,
  ...(task.service === undefined ? {} : { service: task.service }),
  ...(task.secretSignal === undefined ? {} : { secretSignal: task.secretSignal }),
  ...(task.stopGraceMs === undefined ? {} : { stopGraceMs: task.stopGraceMs }),
  ...(task.spec === undefined ? {} : { spec: JSON.parse(task.spec) as unknown }),
  ...(task.templates === undefined ? {} : { templates: Object.keys(task.templates) }),
  ...(task.env === undefined ? {} : { env: Object.keys(task.env) }),
})

/** Returns a function that picks a task's node: the named node, a node of a zone, or any ready node. */
function createNodeChooser({ nodeId, zone }: TaskRequest, presence: OperationContext['presence']) {
  if (nodeId !== undefined && zone !== undefined)
    throw new ClusterError('USAGE', 'name the node of the task or its zone, not both')
  if (nodeId !== undefined)
    return (state: ClusterState): string => findNode(state, nodeId, { role: 'worker', presence }).nodeId
  const parsed = zone === undefined ? null : parseZone(zone)
  return (state: ClusterState): string => chooseNode(state, parsed, presence)
}

export function taskOperations(context: OperationContext): readonly OperationHandler[] {
  const { store, now, sleep, presence, logs, outside } = context
  const awaited = (task: TaskRecord): TaskWithNodeState => {
    const nodeState = nodeStateOf(context, task.nodeId)
    // Without the reports of the other managers, the node may be connected to one of them.
    const isAway = nodeState !== 'ready' && (nodeState === 'duplicated' || presence.isCurrent())
    return { ...toTaskAnswer(task), ...(isAway && !hasTaskEnded(task) ? { nodeState } : {}) }
  }
  const listed = (task: TaskRecord): ListedTask => {
    const { host } = presence.seen(task.nodeId)
    return { ...awaited(task), ...(host === null ? {} : { host }) }
  }
  const run = async (request: TaskRequest): Promise<TaskWithNodeState> => {
    const { command = [], secrets = [], stopGraceMs } = request
    const references = secrets.map(parseSourcedReference)
    const spec = request.spec === undefined ? {} : { spec: JSON.stringify(request.spec) }
    const service = request.service === undefined ? {} : { service: parseService(request.service) }
    const signal = request.secretSignal === undefined ? {} : { secretSignal: parseSignal(request.secretSignal) }
    const grace = stopGraceMs === undefined ? {} : { stopGraceMs }
    const files = references.map(({ target }) => target)
    const templates = await parseTaskTemplates(request.templates, files, command)
    const env = await parseTaskEnvironment(request.env, {
      secrets: files,
      templates: Object.keys(templates.templates ?? {}),
    })
    const id = createId(systemRandom)
    const place = createNodeChooser(request, presence)
    const plan = (state: ClusterState, own: FetchedTaskSecrets): readonly ClusterCommand[] => {
      const nodeId = place(state)
      const secrets: readonly TaskSecret[] = references.map((asked) => {
        const { source, from: _, ...reference } = asked
        const secret = own.secretOf(asked) ?? findSecret(state, source, reference.target)
        return { secretId: secret.id, name: secret.name, ...reference }
      })
      const grant = secrets.map(({ name: _, ...reference }) => reference)
      return [
        ...own.creations(state, nodeId),
        { part: 'secrets', command: { type: 'grant', taskId: id, nodeId, ...service, references: grant, now: now() } },
        {
          part: 'tasks',
          command: {
            type: 'run',
            id,
            nodeId,
            command,
            secrets,
            now: now(),
            ...spec,
            ...service,
            ...signal,
            ...grace,
            ...templates,
            ...env,
          },
        },
      ]
    }
    await outside.takeForTask(references, { id, place, ...service }, async (own) => {
      await store.commit((state) => plan(state, own))
    })
    const task = findTask(store.state().tasks, id)
    if (task === null) throw new ClusterError('NOT_FOUND', 'the task was removed at once')
    return awaited(task)
  }
  return [
    defineHandler(runTask, run),
    defineHandler(runTaskToItsEnd, async (request) => {
      const { id } = await run(request)
      return (signal: AbortSignal) => followTaskUntilEnd({ store, logs, now, answerOf: awaited }, id, signal)
    }),
    withoutLogCatchUp(
      defineHandler(
        awaitTask,
        ({ id, lostAfterMs }) =>
          async function* (signal) {
            const inspect = (): TaskWithNodeState => awaited(findTaskByPrefix(store.state().tasks, id))
            yield toTaskAnswer(
              await waitForTaskEnd({ store, clock: { now, sleep }, inspect }, { id, lostAfterMs }, signal),
            )
          },
      ),
    ),
    defineHandler(listTasks, (input) =>
      answerListRequest(input, {
        items: mapValues(store.state().tasks.byId),
        keyOf: ({ createdAt, id }) => timeSortKey(createdAt, id),
        answerOf: listed,
        filters: {
          id: ({ id }, value) => id.startsWith(value),
          node: ({ nodeId }, value) => nodeId.startsWith(value),
          secret: ({ secrets }, value) => secrets.some(({ secretId, name }) => secretId === value || name === value),
          service: ({ service }, value) => service === value,
          state: { values: TASK_STATES, of: ({ state }) => state },
        },
      }),
    ),
    defineHandler(inspectTask, ({ id }) => {
      const { membership, tasks } = store.state()
      const task = findTaskByPrefix(tasks, id)
      const zone = nodeOf(membership, task.nodeId)?.zone
      const { startedAt = null, endedAt = null } = task
      return {
        ...listed(task),
        ...(zone === undefined ? {} : { zone }),
        startedAt,
        endedAt,
      }
    }),
    defineHandler(readOutput, ({ id: given, follow = false }) => {
      const { id } = findTaskByPrefix(store.state().tasks, given)
      return (signal: AbortSignal) => readTaskLines({ store, logs }, id, { follow, signal })
    }),
    defineHandler(removeTask, async ({ id: given }) => {
      let id = ''
      await store.commit((state) => {
        id = findTaskByPrefix(state.tasks, given).id
        return [
          { part: 'tasks', command: { type: 'remove', id } },
          { part: 'secrets', command: { type: 'release', taskId: id } },
        ]
      })
      return { id }
    }),
  ]
}
