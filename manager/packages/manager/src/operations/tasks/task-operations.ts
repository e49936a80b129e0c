import { valuesOfMap } from '@leastwise/base'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import {
  awaitTask,
  ClusterError,
  inspectTask,
  type ListedTask,
  listTasks,
  parseNodeLabels,
  readTaskOutput,
  removeTask,
  runTask,
  runTaskToCompletion,
  type TaskRequest,
  type TaskWithNodeState,
} from '@leastwise/contract'
import { parseZone } from '@leastwise/identity/certificate/names/zone.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { createId } from '@leastwise/tokens/id.ts'
import { findNode } from '../../nodes/find-node.ts'
import type { FetchedTaskSecrets } from '../../secrets/sources/take-values.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { findTask, TASK_STATES, type TaskIdempotencyKey, type TaskRecord } from '../../state/parts/tasks/task-list.ts'
import { checkRequestedNode, chooseNode } from '../../tasks/choose-node.ts'
import { buildTaskCreationCommands } from '../../tasks/creation-commands.ts'
import { findTaskByPrefix } from '../../tasks/find-task.ts'
import { prepareTaskKeys } from '../../tasks/identities/change-task-keys.ts'
import { taskRequirementsOf } from '../../tasks/node-fit.ts'
import { type ParsedTask, parseTask } from '../../tasks/parse-task.ts'
import { findTaskOfRepeatedRequest, parseTaskIdempotencyKey } from '../../tasks/task-key.ts'
import { readTaskLines } from '../../tasks/task-lines.ts'
import { followTaskUntilEnd } from '../../tasks/task-to-its-end.ts'
import { waitForTaskEnd } from '../../tasks/wait-for-end.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import { answerListRequest, timeSortKey } from '../lists.ts'
import type { OperationContext } from '../operation-context.ts'
import { refuseMaskedCopy } from '../rights/returned-masks.ts'
import { toListedTask, toTaskAnswer, toTaskWithNodeState } from './task-answer.ts'

/** Returns a function that picks a task's node: the named node, a node of a zone, or any ready node. */
function createNodeChooser(
  { nodeId, nodeLabels, zone }: TaskRequest,
  task: ParsedTask,
  presence: OperationContext['presence'],
) {
  if (nodeId !== undefined && zone !== undefined)
    throw new ClusterError('USAGE', 'name the node of the task or its zone, not both')
  const wanted = {
    ...task,
    nodeLabels: parseNodeLabels(nodeLabels),
    zone: zone === undefined ? undefined : parseZone(zone),
  }
  return (state: ClusterState, checkNode?: FetchedTaskSecrets['checkNode']): string => {
    if (nodeId === undefined)
      return chooseNode(
        state,
        taskRequirementsOf(state, wanted, (id) => checkNode?.(state, id)),
        presence,
      )
    const named = findNode(state, nodeId, { role: 'worker', presence }).nodeId
    checkRequestedNode(state, presence, named, taskRequirementsOf(state, wanted))
    return named
  }
}

/** Returns the task of a repeated request. A removal that has failed can then no longer arrive. */
async function findEarlierTask({ store }: OperationContext, key: TaskIdempotencyKey): Promise<TaskRecord | null> {
  await store.fence?.()
  return findTaskOfRepeatedRequest(store.state().tasks, key)
}

export function createTaskOperationHandlers(context: OperationContext): readonly OperationHandler[] {
  const { store, now, sleep, presence, logs, sources, waitForFunctions } = context
  const awaited = (task: TaskRecord): TaskWithNodeState => toTaskWithNodeState(context, task)
  const listed = (task: TaskRecord): ListedTask => toListedTask(context, task)
  const run = async (request: TaskRequest): Promise<TaskWithNodeState> => {
    const parsed = await parseTask(refuseMaskedCopy(store, request))
    const key = parseTaskIdempotencyKey(request, parsed)
    const earlier = key === null ? null : await findEarlierTask(context, key)
    if (earlier !== null) return awaited(earlier)
    await prepareTaskKeys(context, parsed)
    const id = createId(systemRandom)
    const place = createNodeChooser(request, parsed, presence)
    if (request.nodeId === undefined && (parsed.handler ?? parsed.spec) !== undefined) await waitForFunctions()
    const task = { ...parsed, id, ...(key === null ? {} : { key }) }
    try {
      await sources.takeForTask(parsed.references, { ...task, place }, async (own) => {
        await store.commit((state) =>
          buildTaskCreationCommands(state, { ...task, nodeId: place(state, own.checkNode), now: now() }, own),
        )
      })
    } catch (error) {
      // A concurrent call with the same key may have created the task first. That task may also have used the last free
      // capacity of the nodes.
      const faster = findTaskOfRepeatedRequest(store.state().tasks, key)
      if (faster === null) throw error
      return awaited(faster)
    }
    const created = findTask(store.state().tasks, id)
    if (created === null) throw new ClusterError('NOT_FOUND', 'the task was removed at once')
    return awaited(created)
  }
  return [
    defineHandler(runTask, run),
    defineHandler(runTaskToCompletion, async (request) => {
      const { id } = await run(request)
      // A request with a key may have found the task of another caller.
      store.caller.admit?.(readTaskOutput, { id })
      return (signal: AbortSignal) => followTaskUntilEnd({ store, logs, now, answerOf: awaited }, id, signal)
    }),
    {
      ...defineHandler(
        awaitTask,
        ({ id, lostAfterMs }) =>
          async function* (signal) {
            const inspect = (): TaskWithNodeState => awaited(findTaskByPrefix(store.state().tasks, id))
            yield toTaskAnswer(
              await waitForTaskEnd({ store, clock: { now, sleep }, inspect }, { id, lostAfterMs }, signal),
            )
          },
      ),
      // The wait needs no log. But a caller who sees only one zone is refused for a task that this manager does not know.
      catchUp: async ({ sees }) => {
        if (sees !== undefined) await store.upToDate()
      },
    },
    defineHandler(listTasks, (input) =>
      answerListRequest(input, {
        items: valuesOfMap(store.state().tasks.byId),
        keyOf: ({ createdAt, sequence, id }) => timeSortKey(createdAt, timeSortKey(sequence, id)),
        answerOf: listed,
        filters: {
          id: ({ id }, value) => id.startsWith(value),
          key: ({ key }, value) => key?.name === value,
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
    defineHandler(readTaskOutput, async ({ id: given, follow = false }) => {
      const { id } = findTaskByPrefix(store.state().tasks, given)
      await context.recordCall({ kind: 'task', id })
      return (signal: AbortSignal) => readTaskLines({ store, logs }, id, { follow, signal })
    }),
    defineHandler(removeTask, async ({ id: given }) => {
      let id = ''
      await store.commit((state) => {
        id = findTaskByPrefix(state.tasks, given).id
        return [
          { part: 'tasks', command: { type: 'remove', id, now: context.now() } },
          { part: 'secrets', command: { type: 'release', taskId: id } },
        ]
      })
      return { id }
    }),
  ]
}
