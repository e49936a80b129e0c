import type { Grantee, OperatorRights, SecretReader } from '@leastwise/contract'
import type { SecretSummary } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { mention, say, verbatim, type Wording } from '../wording/wording.ts'

/** A secret that has the value in question. Several secrets have one value if they read the same path of a source. */
export interface SecretWithValue extends Pick<SecretSummary, 'id' | 'labels' | 'services' | 'zones'> {
  /** How a reason names the value. */
  readonly what: Wording
  readonly grantees: readonly Grantee[]
  /** True for another secret that was created for a single task. */
  readonly isForOneTask: boolean
}

/** The question who can read a value. `Cluster` names the other state parts that a declaration reads. */
export interface ReachQuestion<Cluster = unknown> {
  readonly cluster: Cluster
  readonly now: number
  /** The secret that was asked for comes first. */
  readonly secrets: readonly [SecretWithValue, ...SecretWithValue[]]
  /** Only a key opens a sealed value. No role, credential or grant is enough. */
  readonly isSealed: boolean
}

/** Either those who can read a value because of a state part, or the reason why the state part gives no access. */
export type ReaderDeclaration<State, Cluster> =
  ((state: State, question: ReachQuestion<Cluster>) => Iterable<SecretReader>) | { readonly none: string }

/** Whether a new task on a worker of this zone can get the secret. */
export const reachesTasksOfZone = ({ zones, isForOneTask }: SecretWithValue, zone: string | undefined): boolean =>
  !isForOneTask && (zones === undefined || (zone !== undefined && zones.includes(zone)))

/** Names the tasks that can get the secret. */
export const describeTasksOf = ({ id, services }: SecretWithValue): Wording =>
  services === undefined
    ? say`a task`
    : say`a task of service ${mention('secret', id, { text: services.join(' or ') })}`

/** Says how somebody who may join this zone gets the value. Returns null if such a worker cannot get it. */
export function describeReachOfNewWorker(
  { secrets, isSealed }: ReachQuestion,
  zone: string | undefined,
): Wording | null {
  if (isSealed) return null
  const join = zone === undefined ? say`can join without a zone` : say`can join zone ${verbatim(zone)}`
  const granted = secrets.find(({ grantees }) => zone !== undefined && grantees.some((to) => to.zone === zone))
  if (granted !== undefined) return say`${join}, and read ${granted.what} by the zone's grant`
  const allowed = secrets.find((secret) => reachesTasksOfZone(secret, zone))
  return allowed === undefined ? null : say`${join}, and get ${describeTasksOf(allowed)} with ${allowed.what}`
}

/** Says how an operator with these rights gets the value. Returns null if such an operator cannot get it. */
export function describeReachOfOperator(question: ReachQuestion, { zone, readOnly }: OperatorRights): Wording | null {
  if (question.isSealed || readOnly === true) return null
  if (zone === undefined) return say`an operator may start a task that prints it`
  const own = question.secrets.find(({ zones }) => zones?.length === 1 && zones[0] === zone)
  if (own !== undefined) return say`an operator of zone ${verbatim(zone)} may start a task that prints ${own.what}`
  const ofWorker = describeReachOfNewWorker(question, zone)
  return ofWorker === null ? null : say`with a token that it creates, an operator of zone ${verbatim(zone)} ${ofWorker}`
}
