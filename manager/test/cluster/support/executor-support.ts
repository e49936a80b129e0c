import { systemClock } from 'leastwise/identity/node'
import { memoryMount, SecretsError } from 'leastwise/secrets/parts'
import type { AssignmentChange, Task, TaskStatusUpdate } from 'leastwise/swarm'
import { onTestFinished } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import type { DeliveryMount } from '../../../packages/agent/src/secrets/tasks/delivery-place.ts'
import { createExecutor } from '../../../packages/agent/src/tasks/assignment-executor.ts'
import type { TaskRunOptions } from '../../../packages/agent/src/tasks/checked-start.ts'
import { openTaskHistory } from '../../../packages/agent/src/tasks/task-history.ts'
import type { ContainerRuntime } from '../../../packages/runner/src/containers/container-runtime.ts'
import type { PlanOptions } from '../../../packages/runner/src/programs/plan-program.ts'
import { createProgramRuntime } from '../../../packages/runner/src/programs/program-runtime.ts'

type ExecutorChanges = Partial<TaskRunOptions & PlanOptions & { readonly containers: ContainerRuntime }>

/**
 * A worker that runs tasks as processes of this user, whose files are in memory and cannot be wiped while they are `stuck`.
 *
 * @param data - Where it remembers its tasks: the next worker there goes on.
 * @param real - Where its tasks find real files, and what else is different.
 */
export async function startExecutor(data = tempDir(), real: ExecutorChanges = {}) {
  const files = memoryMount()
  const stuck = new Set<string>()
  const announced: Record<string, unknown>[] = []
  const mount: DeliveryMount = {
    ...files,
    withdraw: async (taskId) => {
      if (stuck.has(taskId)) throw new SecretsError('MOUNT_FAILED', 'somebody has a lease')
      return await files.withdraw(taskId)
    },
    root: '/nowhere',
    remove: async () => {
      await Promise.resolve()
    },
  }
  const programs = { unshare: null, setpriv: null, mount: null, sh: null }
  const history = await openTaskHistory(data)
  const place: PlanOptions = {
    mount,
    capabilities: { root: false, levels: ['directory'], runSecrets: false, programs },
    dataDirectory: '/',
    share: [],
    allowNoIsolation: true,
    nodeId: 'node',
    ...real,
  }
  const executor = createExecutor({
    ...place,
    programs: createProgramRuntime(place, real.containers),
    history,
    echo: null,
    announce: (fact) => {
      announced.push(fact)
    },
    clock: { ...systemClock, now: () => 0 },
    ...real,
  })
  const session = new AbortController()
  const told: TaskStatusUpdate[] = []
  const listening = (async () => {
    for await (const updates of executor.worker.taskStatuses(session)) told.push(...updates)
  })()
  const stop = async (): Promise<void> => {
    stuck.clear()
    await executor.wipe()
    await history.close()
    session.abort()
    await listening
  }
  onTestFinished(stop)
  let version = 0
  const apply = async (...changes: readonly AssignmentChange[]): Promise<void> => {
    const appliesTo = version === 0 ? '' : String(version)
    version += 1
    const kind = version === 1 ? 'complete' : 'incremental'
    const set = { kind, appliesTo, resultsIn: String(version), changes } as const
    await executor.worker.applyAssignments(set, { signal: new AbortController().signal })
  }
  const saw = async (event: string, taskId: string): Promise<void> => {
    await until(event, () => announced.some((fact) => fact['event'] === event && fact['taskId'] === taskId))
  }
  /** What the manager hears of the end of a task. */
  const endOf = async (taskId: string): Promise<TaskStatusUpdate> =>
    await until(
      `the end of ${taskId}`,
      () =>
        told.find(
          (update) => update.taskId === taskId && ['complete', 'failed', 'rejected', 'shutdown'].includes(update.state),
        ) ?? null,
    )
  return {
    data,
    announced,
    told,
    files,
    stuck,
    apply,
    saw,
    endOf,
    stop,
    stopTasks: executor.stop,
    worker: executor.worker,
  }
}

/** @param version - Of the value; a manager that knows one alone leaves it out. */
export const secret = (value: Uint8Array, version?: number, id = 's1'): AssignmentChange => {
  const labels = version === undefined ? {} : { 'leastwise.version': String(version) }
  return { action: 'update', item: { kind: 'secret', secret: { id, name: 'db', labels, value } } }
}
/** A task as the manager assigns it, in the state in which the manager believes it to be. */
export const task = (
  id: string,
  command: readonly string[],
  state: Task['state'] = 'assigned',
  labels: Readonly<Record<string, string>> = {},
): AssignmentChange => {
  const file = { secretId: 's1', secretName: 'db', target: 'db', uid: '', gid: '', mode: 0o400 }
  const container = {
    image: '',
    labels,
    command,
    args: [],
    hostname: '',
    env: [],
    dir: '',
    user: '',
    stopGraceMs: 0,
  }
  const facts: Omit<Task, 'id' | 'container'> = {
    nodeId: 'node',
    serviceId: '',
    serviceName: '',
    slot: 0,
    state,
    desiredState: 'running',
    networks: [],
  }
  return {
    action: 'update',
    item: { kind: 'task', task: { ...facts, id, container: { ...container, secrets: [file] } } },
  }
}
