import type { SecretReportState } from '@leastwise/swarm'
import type { Receipt } from '../../../contract/receipt.ts'

/** A version that a task has. */
export interface HeldVersion {
  readonly version: number
  /** When the manager heard of it. */
  readonly heldAt: number
  /** Left out until the program was told. */
  readonly takenAt?: number
}

/** A version that the node could not give to a task. */
export interface Refusal {
  readonly version: number
  readonly reason: string
  /** When the manager heard of it. */
  readonly at: number
}

/** What a task has of one secret. Numbers only grow, so that a node can say only so much of each. */
export interface Holding {
  /** No earlier version can come any more. */
  readonly last: number
  /** The newest that was refused. */
  readonly refused: number
  readonly held: readonly HeldVersion[]
  /** The refusals that no later report has cleared. Left out if there are none. */
  readonly refusals?: readonly Refusal[]
}

/** What one task has, as its node says, by secret. */
export interface TaskHoldings {
  readonly taskId: string
  readonly nodeId: string
  readonly secrets: Readonly<Record<string, Holding>>
}

/** The former version, the present one, and one that comes while the former is being wiped. */
const MAX_HELD = 3

/** The current version, and the next one of a rotation. */
const MAX_REFUSALS = 2

const NOTHING: Holding = { last: 0, refused: 0, held: [] }

export const holdingOf = (task: TaskHoldings | null, key: string): Holding =>
  task !== null && Object.hasOwn(task.secrets, key) ? (task.secrets[key] ?? NOTHING) : NOTHING

export const holdsAnything = ({ secrets }: TaskHoldings): boolean =>
  Object.values(secrets).some(({ held }) => held.length > 0)

export const refusesAnything = ({ secrets }: TaskHoldings): boolean =>
  Object.values(secrets).some(({ refusals }) => refusals !== undefined)

/** A task that gets a version after all, or uses a later one, is not held back from it any more. */
const clears = (state: SecretReportState, version: number, refusal: Refusal): boolean =>
  state === 'taken' ? version >= refusal.version : state === 'held' && version === refusal.version

/** Whether a report says anything new. */
export function isNews(
  { last, refused, held, refusals = [] }: Holding,
  state: SecretReportState,
  version: number,
): boolean {
  if (state === 'refused') return version > refused
  if (version > last || refusals.some((one) => one.version === version && clears(state, version, one))) return true
  const there = held.find((one) => one.version === version)
  return there !== undefined && state !== 'held' && (state === 'wiped' || there.takenAt === undefined)
}

/** What a task has after a report that {@link isNews}. */
export function afterReport(
  { refusals = [], ...rest }: Holding,
  state: SecretReportState,
  { version, at, reason = '' }: Pick<Receipt, 'at' | 'reason' | 'version'>,
): Holding {
  if (state === 'refused')
    return { ...rest, refused: version, refusals: [...refusals, { version, reason, at }].slice(-MAX_REFUSALS) }
  const left = refusals.filter((one) => !clears(state, version, one))
  const holding = left.length === 0 ? rest : { ...rest, refusals: left }
  const others = holding.held.filter((one) => one.version !== version)
  const last = Math.max(holding.last, version)
  if (state === 'wiped') return { ...holding, last, held: others }
  const before = holding.held.find((one) => one.version === version) ?? { version, heldAt: at }
  const now = state === 'taken' ? { ...before, takenAt: at } : before
  return { ...holding, last, held: [...others, now].slice(-MAX_HELD) }
}
