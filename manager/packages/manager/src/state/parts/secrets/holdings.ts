import type { Receipt } from '@leastwise/contract'
import type { SecretReportState } from '@leastwise/swarm'

/** A version of a secret that a task holds. */
export interface HeldVersion {
  readonly version: number
  /** When the manager received the report. */
  readonly heldAt: number
  /** When the task's program was notified of the version. Absent before that notification. */
  readonly takenAt?: number
}

/** A version that the node could not give to a task. */
export interface Refusal {
  readonly version: number
  readonly reason: string
  /** When the manager received the report. */
  readonly at: number
}

/**
 * The versions of one secret that a task holds or has refused. Reported version numbers must increase. This rule limits
 * how many reports a node can add to the log.
 */
export interface HeldSecretState {
  /** The highest version of the secret that was reported so far. A lower version cannot be added to `held` any more. */
  readonly last: number
  /** The newest version that was refused. */
  readonly refused: number
  readonly held: readonly HeldVersion[]
  /** The refusals that no later report has cleared. Absent if there are none. */
  readonly refusals?: readonly Refusal[]
}

/** The versions that one task has, by secret, as its node reports them. */
export interface TaskSecretVersions {
  readonly taskId: string
  readonly nodeId: string
  readonly secrets: Readonly<Record<string, HeldSecretState>>
}

/**
 * A task holds at most three versions of a secret: the former version, the current version, and a version that arrives
 * while the former version is being wiped.
 */
const MAX_HELD_VERSIONS = 3

/** At most two refusals are kept: for the current version, and for the next version of a rotation. */
const MAX_STORED_REFUSALS_PER_SECRET = 2

export const EMPTY_SECRET_STATE: HeldSecretState = { last: 0, refused: 0, held: [] }

export const heldSecretStateOf = (task: TaskSecretVersions | null, key: string): HeldSecretState =>
  task !== null && Object.hasOwn(task.secrets, key) ? (task.secrets[key] ?? EMPTY_SECRET_STATE) : EMPTY_SECRET_STATE

export const holdsAnyVersion = ({ secrets }: TaskSecretVersions): boolean =>
  Object.values(secrets).some(({ held }) => held.length > 0)

export const hasAnyRefusal = ({ secrets }: TaskSecretVersions): boolean =>
  Object.values(secrets).some(({ refusals }) => refusals !== undefined)

/**
 * Whether a report clears a refusal. That is the case when the task gets the refused version, or starts to use a later
 * version.
 */
const reportClearsRefusal = (state: SecretReportState, version: number, refusal: Refusal): boolean =>
  state === 'taken' ? version >= refusal.version : state === 'held' && version === refusal.version

/** Whether a report has new information. */
export function doesReportAddInformation(
  { last, refused, held, refusals = [] }: HeldSecretState,
  state: SecretReportState,
  version: number,
): boolean {
  if (state === 'refused') return version > refused
  if (version > last || refusals.some((one) => one.version === version && reportClearsRefusal(state, version, one)))
    return true
  const heldVersion = held.find((one) => one.version === version)
  return heldVersion !== undefined && state !== 'held' && (state === 'wiped' || heldVersion.takenAt === undefined)
}

/** Applies a report for which {@link doesReportAddInformation} is true, and returns the new record. */
export function applySecretReport(
  { refusals = [], ...rest }: HeldSecretState,
  state: SecretReportState,
  { version, at, reason = '' }: Pick<Receipt, 'at' | 'reason' | 'version'>,
): HeldSecretState {
  if (state === 'refused')
    return {
      ...rest,
      refused: version,
      refusals: [...refusals, { version, reason, at }].slice(-MAX_STORED_REFUSALS_PER_SECRET),
    }
  const left = refusals.filter((one) => !reportClearsRefusal(state, version, one))
  const holding = left.length === 0 ? rest : { ...rest, refusals: left }
  const others = holding.held.filter((one) => one.version !== version)
  const last = Math.max(holding.last, version)
  if (state === 'wiped') return { ...holding, last, held: others }
  const before = holding.held.find((one) => one.version === version) ?? { version, heldAt: at }
  const now = state === 'taken' ? { ...before, takenAt: at } : before
  return { ...holding, last, held: [...others, now].slice(-MAX_HELD_VERSIONS) }
}
