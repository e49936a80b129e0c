import { nodeOf, parseZone } from '@leastwise/identity'
import { parseService } from '@leastwise/secrets'
import { createId } from '@leastwise/tokens'
import { systemRandom } from '@leastwise/tokens/node'
import type { AwaitedTask, TaskAnswer, TaskDetails } from '../../contract/answers.ts'
import { text, texts, wholeNumberOrNull } from '../../contract/fields.ts'
import type { Operation, Parts } from '../../contract/operator-request.ts'
import { parseSignal } from '../../contract/secret-signal.ts'
import { ClusterError } from '../../errors.ts'
import { valuesOf } from '../../storage/shared-map.ts'
import { findNode } from '../nodes/find-node.ts'
import { parseSourcedReference } from '../secrets/sources/sourced-reference.ts'
import type { TaskValues } from '../secrets/sources/take-values.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { findTask, hasEnded, TASK_STATES, type TaskRecord, type TaskSecret } from '../state/parts/task-list.ts'
import { chooseNode } from '../tasks/choose-node.ts'
import { taskMeant } from '../tasks/find-task.ts'
import { taskLines } from '../tasks/task-lines.ts'
import { environmentOf, templatesOf } from '../tasks/task-templates.ts'
import { taskToItsEnd } from '../tasks/task-to-its-end.ts'
import { answerList, placeInTime } from './lists.ts'
import { nodeStateOf } from './node-answer.ts'
import type { OperationContext } from './operation-context.ts'
import { findSecret } from './secret-operations.ts'

export const taskAnswer = (task: TaskRecord): TaskAnswer => ({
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
function placeOf(body: Readonly<Record<string, unknown>>, presence: OperationContext['presence']) {
  if (body['node'] !== undefined && body['zone'] !== undefined)
    throw new ClusterError('USAGE', 'name the node of the task or its zone, not both')
  if (body['node'] !== undefined) {
    const node = text(body, 'node')
    return (state: ClusterState): string => findNode(state, node, { role: 'worker', presence }).nodeId
  }
  const zone = body['zone'] === undefined ? null : parseZone(text(body, 'zone'))
  return (state: ClusterState): string => chooseNode(state, zone, presence)
}

export function taskOperations(context: OperationContext): Record<string, Operation> {
  const { store, now, presence, logs, outside } = context
  const awaited = (task: TaskRecord): AwaitedTask => {
    const nodeState = nodeStateOf(context, task.nodeId)
    // Without the reports of the other managers, the node may be connected to one of them.
    const isAway = nodeState !== 'ready' && (nodeState === 'duplicated' || presence.isCurrent())
    return { ...taskAnswer(task), ...(isAway && !hasEnded(task) ? { nodeState } : {}) }
  }
  const run = async (body: Readonly<Record<string, unknown>>): Promise<AwaitedTask> => {
    const references = texts(body, 'secrets').map(parseSourcedReference)
    const command = texts(body, 'command')
    const spec = body['spec'] === undefined ? {} : { spec: JSON.stringify(body['spec']) }
    const service = body['service'] === undefined ? {} : { service: parseService(text(body, 'service')) }
    const signal = body['secretSignal'] === undefined ? {} : { secretSignal: parseSignal(text(body, 'secretSignal')) }
    const stopGraceMs = wholeNumberOrNull(body, 'stopGraceMs')
    const grace = stopGraceMs === null ? {} : { stopGraceMs }
    const files = references.map(({ target }) => target)
    const templates = await templatesOf(body['templates'], files, command)
    const env = await environmentOf(body['env'], { secrets: files, templates: Object.keys(templates.templates ?? {}) })
    const id = createId(systemRandom)
    const place = placeOf(body, presence)
    const plan = (state: ClusterState, own: TaskValues): readonly ClusterCommand[] => {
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
            ...{ id, nodeId, command, secrets, now: now() },
            ...{ ...spec, ...service, ...signal, ...grace, ...templates, ...env },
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
  return {
    'task/run': async (request) => await run(request.body()),
    'task/run-to-its-end': async (request) => {
      const { id } = await run(request.body())
      const parts: Parts = (signal) => taskToItsEnd({ store, logs, now, answerOf: awaited }, id, signal)
      return parts
    },
    'task/ls': (request) =>
      answerList(request, {
        items: valuesOf(store.state().tasks.byId),
        keyOf: ({ createdAt, id }) => placeInTime(createdAt, id),
        answerOf: taskAnswer,
        filters: {
          id: ({ id }, value) => id.startsWith(value),
          node: ({ nodeId }, value) => nodeId.startsWith(value),
          secret: ({ secrets }, value) => secrets.some(({ secretId, name }) => secretId === value || name === value),
          state: { values: TASK_STATES, of: ({ state }) => state },
        },
      }),
    'task/inspect': (request): TaskDetails => {
      const { membership, tasks } = store.state()
      const task = taskMeant(tasks, text(request.body(), 'task'))
      const zone = nodeOf(membership, task.nodeId)?.zone
      const { startedAt = null, endedAt = null } = task
      return {
        ...awaited(task),
        ...(zone === undefined ? {} : { zone }),
        ...{ startedAt, endedAt },
      }
    },
    'task/logs': (request) => {
      const body = request.body()
      const { id } = taskMeant(store.state().tasks, text(body, 'task'))
      const follow = body['follow'] === true
      const lines: Parts = (signal) => taskLines({ store, logs }, id, { follow, signal })
      return lines
    },
    'task/rm': async (request) => {
      const given = text(request.body(), 'task')
      let id = ''
      await store.commit((state) => {
        id = taskMeant(state.tasks, given).id
        return [
          { part: 'tasks', command: { type: 'remove', id } },
          { part: 'secrets', command: { type: 'release', taskId: id } },
        ]
      })
      return { id }
    },
  }
}
