// Makes the running tasks match what the server has assigned. Each grant runs at most once while the server lists it,
// and no task begins after an eviction.
//
// A set is the server's list of this node's grants and their values. It is complete, or has only the changes since the
// last set. The hold keeps the assigned tasks and their values in memory. A task in it has two ids: `id` is that of its
// grant, and `taskId` is the application's name for the task. A life is one run of a task.
//
// `placeFiles` writes the files of a new task before its life begins. Its `parts.place` is `placeInRoot` of
// `../../placing/place-secrets.ts`.

import { createSerialQueue, readMonotonic, SERVICE_EVICTIONS_FILE } from '@leastwise/base'
import { inSlices } from '@leastwise/base/node/in-slices.ts'
import type { IdentityLink } from '@leastwise/protocol/links/block-links.ts'
import type { AssignmentSet } from '@leastwise/secrets/assignments/assignment-set.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { createHold, type Hold } from '@leastwise/secrets/hold/hold.ts'
import type { Secret } from '@leastwise/secrets/secret.ts'
import { type SentTask, wipeSet } from '@leastwise/secrets/wire/answer.ts'
import { serviceTermsIn } from '@leastwise/secrets/wire/service-grant.ts'
import type { PlacedSecrets } from '../../placing/place-secrets.ts'
import { type TaskChanges, type TaskValues, trackChanges } from '../files/task-changes.ts'
import type { WithValues } from '../files/task-files.ts'
import { createTaskServices, hasService, type TaskServices } from '../files/task-services.ts'
import type { Outcome } from '../task-outcome.ts'
import { createRenumbering } from './local-versions.ts'
import { beginTask, type TaskLife, type TaskRules } from './task-life.ts'

/** The tasks of a worker, with their files. Failures of the files are reported. */
export interface TaskRuns {
  /** Starts, updates and stops tasks, until they match the set. It wipes the values of the set. */
  readonly apply: (set: AssignmentSet<SentTask>) => Promise<void>
  /** Repeats what has failed, and places files again that another program has removed. */
  readonly repair: () => Promise<void>
  /** Whether the files of each running task have the values of the last set. */
  readonly isApplied: () => boolean
  /** Waits a short time until the services of the last set have their first certificates. */
  readonly servicesStarted: () => Promise<void>
  /** Names the last set, so that the server can send only changes. It is empty if the next set must be complete. */
  readonly cursor: () => string
  /** Resolves when the tasks that run now have ended. */
  readonly ended: () => Promise<unknown>
  /** Tells all tasks to stop. Resolves when each has ended, or has used its grace. `close` may be called meanwhile. */
  readonly stop: () => Promise<void>
  /** Ends all tasks at once, and wipes their files. Rejects if a file could not be wiped. */
  readonly close: () => Promise<void>
}

interface TaskRunParts extends TaskRules, Pick<IdentityLink, 'keepService'> {
  /** Gets the grant of a task that has ended by itself, when its programs are gone. */
  readonly onFinished: (grantId: string, outcome: Outcome) => void
}

/** The worker repairs after each response without a set. A busy worker always gets a set, so `apply` repairs too. */
const REPAIR_EVERY_MS = 10_000

const staleValue = (): Error =>
  new SecretsError(
    'SECRET_VERSION_STALE',
    'a task keeps a newer value of a secret than the server has, so the server was probably restored from a backup; repeat each ca.evict since that backup, and only then put the secret again',
  )

interface RunState {
  readonly parts: TaskRunParts
  readonly hold: Hold<SentTask>
  readonly services: TaskServices
  /** The begun tasks, by the ids of their grants. A task stays here until its files and its programs are gone. */
  readonly lives: Map<string, TaskLife>
  /** The grants whose files are missing, outdated or due for a check. */
  readonly pendingIds: Set<string>
}

interface FirstFiles {
  readonly placed: PlacedSecrets
  readonly changes: TaskChanges
}

/** The hold's reader gives a task only the secrets of its own grant. */
function lendValues({ hold, services }: RunState, task: SentTask): WithValues {
  return async (use) => {
    const reader = hold.reader(task.id)
    const secrets = new Map<string, Secret>()
    try {
      for (const { target, secretId } of task.references)
        secrets.set(target, await reader.read(secretId, { signal: new AbortController().signal }))
      const serviceFiles = Object.entries(services.filesOf(task) ?? {})
      return await use(new Map<string, string | Uint8Array | Secret>([...secrets, ...serviceFiles]))
    } finally {
      for (const secret of secrets.values()) secret[Symbol.dispose]()
    }
  }
}

/** Writes the first files of a task. */
async function placeFirstFiles({ parts }: RunState, task: SentTask, values: TaskValues): Promise<FirstFiles> {
  const changes = trackChanges(values, hasService(task) ? SERVICE_EVICTIONS_FILE : undefined)
  return { placed: await parts.place(values), changes }
}

function beginRun(state: RunState, task: SentTask, firstFiles: FirstFiles): void {
  const { parts, hold, lives, pendingIds } = state
  const { id: grantId, taskId } = task
  const formerRuns = [...lives.values()].filter((other) => other.taskId === taskId)
  const life = beginTask(parts, {
    taskId,
    service: serviceTermsIn(task)?.service,
    ...firstFiles,
    formerRunEnds: formerRuns.map(({ gone }) => gone),
    withValues: lendValues(state, task),
    onEnd: () => {
      // A repair may be under way, and would begin the task again.
      pendingIds.delete(grantId)
      hold.release(grantId)
      state.services.end(grantId)
    },
  })
  lives.set(grantId, life)
  void life.gone.then(() => {
    state.services.end(grantId)
    const outcome = life.outcome()
    if (outcome !== undefined) parts.onFinished(grantId, outcome)
  })
  void life.cleared.then(() => lives.delete(grantId))
}

/** Writes the files of a task, and begins it if it is new. If that is not possible now, the task stays pending. */
async function placeFiles(state: RunState, task: SentTask): Promise<void> {
  const { parts, hold, lives, pendingIds } = state
  const life = lives.get(task.id)
  // A server that was restored from a backup can list a released grant again, while its task is still stopping.
  const isStopping = life?.signal.aborted === true
  const isNewInDrain = life === undefined && parts.draining.aborted
  const lacksCertificate = state.services.filesOf(task) === undefined
  if (isStopping || isNewInDrain || lacksCertificate) return
  const withValues = lendValues(state, task)
  try {
    if (life === undefined)
      beginRun(state, task, await withValues(async (values) => await placeFirstFiles(state, task, values)))
    else await withValues(life.update)
    pendingIds.delete(task.id)
  } catch (error) {
    const hasEndedMeanwhile = !hold.tasks().some(({ id }) => id === task.id)
    if (!hasEndedMeanwhile) parts.report(error, task.taskId)
  }
}

/** Writes the new files of a service. A stopping task may be released and have no values, so it gets only evictions. */
async function placeServiceFiles(state: RunState, task: SentTask): Promise<void> {
  const life = state.lives.get(task.id)
  const serviceFiles = new Map(Object.entries(state.services.filesOf(task) ?? {}))
  if (life?.signal.aborted === true) await life.updateEvictions(serviceFiles)
  else await placeFiles(state, task)
}

/** Stops the tasks that the hold lacks, which may make room on the tmpfs. Then it places the pending files. */
async function settle(state: RunState): Promise<void> {
  const { parts, hold, lives, pendingIds } = state
  const assignedTasks = new Map<string, SentTask>()
  for (const task of hold.tasks()) assignedTasks.set(task.id, task)
  state.services.follow(assignedTasks, lives)
  const stops: Promise<void>[] = []
  for (const [grantId, life] of lives) {
    // A dishonest server may have started a forged task under the id of a true grant. The task id is compared too, so
    // that such a task stops when an honest server lists the true one.
    const isAssigned = assignedTasks.get(grantId)?.taskId === life.taskId
    if (!isAssigned) stops.push(life.stop())
  }
  await Promise.all(stops)

  // Without pauses for the event loop, neither SIGTERM nor an eviction could interrupt a long backlog.
  await inSlices([...pendingIds], async (grantId) => {
    const hasEndedMeanwhile = !pendingIds.has(grantId)
    if (hasEndedMeanwhile || parts.isEvicted()) return
    const task = assignedTasks.get(grantId)
    if (task === undefined) pendingIds.delete(grantId)
    else await placeFiles(state, task)
  })
}

/** Whether each assigned task has its current files. A task that is released or has ended does not count. */
function areFilesCurrent({ hold, lives, pendingIds }: RunState): boolean {
  const outdatedIds = new Set(pendingIds)
  for (const [grantId, life] of lives) if (life.lacksFiles()) outdatedIds.add(grantId)
  return outdatedIds.size === 0 || !hold.tasks().some(({ id }) => outdatedIds.has(id))
}

export function createTaskRuns(parts: TaskRunParts): TaskRuns {
  // A certificate arrives at any time, so the calls take turns.
  const inTurn = createSerialQueue()
  let isClosed = false
  const onFiles = async (task: SentTask, isCurrent: () => boolean): Promise<void> =>
    await inTurn(async () => {
      if (isClosed || parts.isEvicted() || !isCurrent()) return
      pendingIds.add(task.id)
      await placeServiceFiles(state, task)
    })
  const services = createTaskServices({ keepService: parts.keepService, report: parts.report, onFiles })
  const state: RunState = { parts, services, hold: createHold<SentTask>(), lives: new Map(), pendingIds: new Set() }
  const { hold, lives, pendingIds } = state
  // The hold refuses a value whose version has fallen, as after a restore of the server. But a version that was far too
  // high must not block all later values. So `renumber` gives the hold local versions. A local version falls when the
  // server's falls, and exceeds all earlier ones as soon as the server's rises again.
  const renumber = createRenumbering()
  let refusesOlderValue = false
  let repairedAt = readMonotonic(parts.clock)

  const updateHold = (set: AssignmentSet<SentTask>): void => {
    const { updated, renewed = [], refused } = hold.apply(renumber(set))
    // An incremental set may bring a new value for a task that has ended here.
    hold.dropUnneeded()
    // The tasks in `updated` are new or changed, and those in `renewed` have a new value. Both kinds need new files.
    for (const { id } of [...updated, ...renewed]) pendingIds.add(id)
    refusesOlderValue = refused !== undefined
    if (refusesOlderValue) parts.report(staleValue())
  }
  const repair: TaskRuns['repair'] = async () => {
    for (const { id } of hold.tasks()) pendingIds.add(id)
    await settle(state)
    repairedAt = readMonotonic(parts.clock)
  }
  return {
    apply: async (set) =>
      await inTurn(async () => {
        try {
          updateHold(set)
        } finally {
          wipeSet(set)
        }
        const isRepairDue = Math.abs(readMonotonic(parts.clock) - repairedAt) >= REPAIR_EVERY_MS
        await (isRepairDue ? repair() : settle(state))
      }),
    repair: async () => await inTurn(repair),
    servicesStarted: services.started,
    // Only a complete set shows whether a value is still refused.
    cursor: () => (refusesOlderValue ? '' : hold.cursor()),
    isApplied: () => !refusesOlderValue && areFilesCurrent(state),
    ended: async () => {
      // The caller may be a `run` that `beginTask` has called synchronously. Its task enters `lives` only when
      // `beginTask` returns, which is before the next microtask.
      await Promise.resolve()
      return await Promise.all([...lives.values()].map(({ gone }) => gone))
    },
    stop: async () => {
      await Promise.all([...lives.values()].flatMap((life) => [life.stop(), life.gone]))
    },
    close: async () => {
      isClosed = true
      // This waits for a certificate that is being placed.
      await inTurn(() => {
        services.follow(new Map())
        hold.clear()
      })
      const results = await Promise.allSettled([...lives.values()].flatMap((life) => [life.end(), life.gone]))
      for (const result of results) if (result.status === 'rejected') throw result.reason
    },
  }
}
