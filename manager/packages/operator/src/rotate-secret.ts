import { type Clock, joinSignals } from '@leastwise/base'
import {
  ClusterError,
  findSecretRotationStage,
  findUndoneVersion,
  followSecretRotation,
  type OperationCaller,
  offerSecretValue,
  type Place,
  type ReaderAwaitedByRotation,
  type RotationEnd,
  readSecretVersions,
  retireSecretVersion,
  rollBackSecret,
  type SealedChange,
  type SecretRotation,
  type SecretRotationStage,
  switchSecretValue,
} from '@leastwise/contract'
import type { SecretVersion } from '@leastwise/secrets/catalogue/catalogue-queries.ts'

/** The calls that a secret rotation makes to a manager. The manager may run in this process or in another. */
export interface SecretRotationCalls {
  /** Returns the versions, the newest first. */
  readonly versions: () => Promise<readonly SecretVersion[]>
  /**
   * Yields the rotation's progress immediately and after each change, until the signal aborts. Yields null while no
   * rotation is in progress.
   */
  readonly follow: (signal: AbortSignal) => AsyncIterable<SecretRotation | null>
  /**
   * Gives tasks a new value in addition to the value that they use. The new value replaces any version that was offered
   * before. Returns the new version.
   */
  readonly offer: (value: string | Uint8Array, replaced: number | null) => Promise<number>
  /** Switches the tasks to the version that was offered. */
  readonly switchTo: (version: number) => Promise<void>
  /** Switches the tasks back to the value of an earlier version. Returns the version that has this value now. */
  readonly backTo: (version: number) => Promise<number>
  /** Erases a version that tasks must not use. `keep` says which value of the rotation remains. */
  readonly withdraw: (version: number, keep: RotationEnd['value']) => Promise<void>
}

/** Implements `SecretRotationCalls` with the operations of a manager. */
export const createSecretRotationCalls = (
  secret: string,
  { call, follow }: Pick<OperationCaller<Place>, 'call' | 'follow'>,
  mark: SealedChange = {},
): SecretRotationCalls => ({
  versions: async () => await call(readSecretVersions, { secret }),
  follow: (signal) => follow(followSecretRotation, { secret }, { signal }),
  offer: async (value, replaced) =>
    (await call(offerSecretValue, { secret, value, ...mark }, replaced === null ? {} : { replaced })).version,
  switchTo: async (version) => {
    await call(switchSecretValue, { secret, version })
  },
  backTo: async (to) => (await call(rollBackSecret, { secret, to, ...mark })).valueVersion,
  withdraw: async (version) => {
    await call(retireSecretVersion, { secret, version, ...mark })
  },
})

export interface RotateSecretOptions {
  /**
   * Returns the new value and a function `change`. `change` makes the new value valid at the source, in addition to the
   * former value. `prepare` is called at most once, and only if the rotation has to offer a value. If `prepare`
   * rejects, nothing has changed.
   */
  readonly prepare: () => Promise<{ readonly value: string | Uint8Array; readonly change: () => Promise<void> }>
  /**
   * What to do with an earlier rotation that stopped before its end: `continue` resumes it in the same direction, and
   * `back` returns to the former value.
   */
  readonly unfinished: 'back' | 'continue' | null
  readonly clock: Pick<Clock, 'sleep'>
  readonly signal: AbortSignal
}

/** A step fails when no task makes progress for this long. */
const STEP_TIMEOUT_MS = 60_000
/** How long a continued rotation waits for tasks that have the value only in their files. They may be restarting. */
const RESTART_TIMEOUT_MS = 10_000
const MAX_LISTED_TASKS = 3

function describeBlockingTask(
  { hasIt, inVariable, refused, isNode }: ReaderAwaitedByRotation,
  isBack: boolean,
): readonly [what: string, remedy: string] {
  const [wanted, other] = isBack ? ['former', 'new'] : ['new', 'former']
  if (isNode === true)
    return hasIt
      ? [`have the ${wanted} value and have not read it`, 'Make them get or watch the secret, or restart them']
      : [`do not get the ${wanted} value`, 'Start the nodes again, or remove them']
  if (refused !== undefined)
    return [`are held back from the ${wanted} value (${refused})`, 'Remove the cause, or the tasks']
  if (inVariable === true)
    return [`have the ${other} value in a variable`, 'Replace them by new tasks, or restart their service']
  if (hasIt) return [`have the ${wanted} value and do not say that they use it`, 'Make sure that they do, or end them']
  return [`do not get the ${wanted} value`, 'See to their nodes, or remove the tasks']
}

function rotationStoppedError({ waitsFor, isBack }: SecretRotation): ClusterError {
  const groups = new Map<string, { readonly remedy: string; readonly names: string[] }>()
  for (const task of waitsFor) {
    const [trouble, remedy] = describeBlockingTask(task, isBack)
    const what = `${task.isNode === true ? 'nodes' : 'tasks'} ${trouble}`
    const group = groups.get(what) ?? { remedy, names: [] }
    groups.set(what, group)
    group.names.push(task.isNode === true ? task.nodeId : `${task.taskId} on node ${task.nodeId}`)
  }
  const shown = [...groups].slice(0, MAX_LISTED_TASKS)
  const facts = shown.map(([what, { names }]) => {
    const more = names.length > MAX_LISTED_TASKS ? ` and ${names.length - MAX_LISTED_TASKS} more` : ''
    return `these ${what}: ${names.slice(0, MAX_LISTED_TASKS).join(', ')}${more}`
  })
  const remedies = new Set(shown.map(([, { remedy }]) => remedy))
  const next = isBack ? 'continue the rotation, which goes back' : 'rotate it again, to continue or to go back'
  return new ClusterError(
    'ROTATION_STOPPED',
    `${facts.join('; ')}; both values stay valid. ${[...remedies].join('. ')}; then ${next}`,
  )
}

/** Whether a task blocks a step only because its node has not reported on the step's value yet. */
const isUnreportedTask = ({ hasIt, inVariable, isNode, refused }: ReaderAwaitedByRotation): boolean =>
  !hasIt && inVariable !== true && isNode !== true && refused === undefined

/** Whether a task has the step's value in its files, while its program keeps the other value. */
const hasValueOnlyInFiles = ({ inVariable, missesSignal }: ReaderAwaitedByRotation): boolean =>
  inVariable === true || missesSignal === true

interface WaitForAllTasksOptions
  extends Pick<RotateSecretOptions, 'clock' | 'signal'>,
    Pick<SecretRotationStage, 'step' | 'version'> {
  /**
   * If true, a task that has received the new value is assumed to use that value, even if the task has not confirmed
   * this.
   */
  readonly trusting?: boolean
}

/**
 * Waits until a step has reached all tasks, and yields its progress. With `trusting`, the result lists the tasks that
 * have not confirmed that they use the value.
 */
async function* waitUntilStepReachesAllTasks(
  calls: SecretRotationCalls,
  { step, version, clock, signal, trusting = false }: WaitForAllTasksOptions,
): AsyncGenerator<SecretRotation, SecretRotation, void> {
  using over = joinSignals(signal)
  const giveUp = (): void => {
    hasTimedOut = true
    over.abort()
  }
  let last: SecretRotation | null = null
  let hasTimedOut = false as boolean
  /**
   * The tasks that had not finished the step when the wait began. A later task gets the step's values with its
   * assignment, so the step does not wait for its first report. Otherwise a stream of tasks would block the rotation.
   */
  let awaited: ReadonlySet<string> | null = null
  /** The result if the wait ends now; null if the step then fails. */
  let passable: SecretRotation | null = null
  let timer = new AbortController()
  try {
    for await (const heard of calls.follow(over.signal)) {
      if (heard?.step !== step || heard.version !== version)
        throw new ClusterError(
          'ROTATION_STOPPED',
          'another call has changed the secret meanwhile; look at its versions',
        )
      awaited ??= new Set(heard.waitsFor.map(({ taskId }) => taskId))
      const waitsFor = heard.waitsFor.filter((task) => awaited?.has(task.taskId) === true || !isUnreportedTask(task))
      const now = { ...heard, waitsFor: waitsFor.filter((task) => !(trusting && task.hasIt)) }
      if (now.waitsFor.length === 0) return { ...heard, waitsFor }
      const wasPassable = passable !== null
      passable = trusting && now.waitsFor.every(hasValueOnlyInFiles) ? { ...heard, waitsFor } : null
      if (last === null || now.waitsFor.length < last.waitsFor.length || wasPassable !== (passable !== null)) {
        timer.abort()
        timer = new AbortController()
        clock
          .sleep(passable === null ? STEP_TIMEOUT_MS : RESTART_TIMEOUT_MS, { signal: timer.signal })
          .then(giveUp, () => undefined)
        yield now
      }
      last = now
    }
  } catch (error) {
    signal.throwIfAborted()
    if (!over.signal.aborted || last === null) throw error
  } finally {
    timer.abort()
    over.abort()
  }
  signal.throwIfAborted()
  if (hasTimedOut && passable !== null) return passable
  throw last === null
    ? new ClusterError('ROTATION_STOPPED', 'the manager has ended; continue when it is back')
    : rotationStoppedError(last)
}

/**
 * Offers a new value to the tasks, makes the value valid at its source, and switches the tasks to the value. The result
 * is the new version number.
 */
async function* offerAndSwitchValue(
  calls: SecretRotationCalls,
  { prepare, clock, signal }: RotateSecretOptions,
  replaced: number | null,
): AsyncGenerator<SecretRotation, number, void> {
  const { value, change } = await prepare()
  const version = await calls.offer(value, replaced)
  yield* waitUntilStepReachesAllTasks(calls, { step: 'offered', version, clock, signal })
  await change()
  await calls.switchTo(version)
  return version
}

/**
 * Replaces a secret's value while tasks use it. First all tasks get the new value in addition to the old one. Then the
 * source accepts the new value, and all tasks start to use it. Finally the old value is erased. If the rotation stops
 * at any step, both values stay valid. The state log records the rotation's step and direction, so this function can be
 * called again after a failure.
 *
 * @throws ClusterError `ROTATION_STOPPED`, `ROTATION_UNFINISHED`, `NOT_FOUND`, or what `prepare` and `change` throw.
 */
export async function* rotateSecret(
  calls: SecretRotationCalls,
  options: RotateSecretOptions,
): AsyncGenerator<SecretRotation, RotationEnd, void> {
  const { unfinished, clock, signal } = options
  signal.throwIfAborted()
  const versions = await calls.versions()
  const before = findSecretRotationStage(versions)
  if (unfinished === 'back' && before?.step !== 'switched') {
    // No task uses the new value yet, so the offered version is withdrawn. An earlier call may have withdrawn that
    // version already.
    const offered = before?.version ?? findUndoneVersion(versions)
    if (offered !== null) {
      await calls.withdraw(offered, 'former')
      return { value: 'former', unconfirmed: [] }
    }
  }
  if (before === null && unfinished !== null)
    throw new ClusterError('NOT_FOUND', 'no rotation of this secret has stopped; look at its versions, or begin one')
  if (before !== null && unfinished === null)
    throw new ClusterError(
      'ROTATION_UNFINISHED',
      'an earlier rotation of the secret has not ended; rotate it again, to continue or to go back',
    )
  const isBack = unfinished === 'back' || before?.isBack === true
  let version: number
  if (before?.step !== 'switched') version = yield* offerAndSwitchValue(calls, options, before?.version ?? null)
  else version = isBack === before.isBack ? before.version : await calls.backTo(before.former)
  // Some programs never confirm that they use a secret's new value. A rotation that stops for this reason lists their
  // tasks. An operator who continues the rotation is assumed to have checked those tasks.
  const trusting = unfinished === 'continue' && before?.step === 'switched'
  const { former, waitsFor } = yield* waitUntilStepReachesAllTasks(calls, {
    step: 'switched',
    version,
    clock,
    signal,
    trusting,
  })
  const value = isBack ? 'former' : 'new'
  await calls.withdraw(former, value)
  return { value, unconfirmed: waitsFor.map(({ taskId }) => taskId) }
}
