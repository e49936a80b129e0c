import { isStoredTrue, readStoredTime } from '@leastwise/base'
import { SecretsError } from '../errors.ts'
import { checkValueSize, MAX_KEPT_VALUES } from '../limits.ts'
import { Secret } from '../secret.ts'
import type { SecretCatalogueCommand, SecretCatalogueEvent, ValueUpdated } from './catalogue-events.ts'
import type { CataloguedSecret, CatalogueParts } from './catalogue-parts.ts'
import {
  holderOf,
  isGoingBack,
  newestVersion,
  originOf,
  type SecretValues,
  type ValueVersion,
  versionOf,
  withUpdate,
} from './secret-values.ts'

type CommandOf<Type> = SecretCatalogueCommand & { readonly type: Type }
type Events = readonly SecretCatalogueEvent[]

/** The maximum number of tasks that an error message names. The error's field `taskIds` lists all tasks. */
const NAMED_TASKS = 3

export function neededBy(tasks: readonly string[], what: string): SecretsError {
  const taskIds = tasks.toSorted()
  const more = taskIds.length > NAMED_TASKS ? ` and ${taskIds.length - NAMED_TASKS} more` : ''
  const named = `${taskIds.slice(0, NAMED_TASKS).join(', ')}${more}`
  return new SecretsError('SECRET_IN_USE', `${what} by task ${named}; end these first`, { taskIds })
}

const isExpired = ({ expiresAt }: ValueVersion, now: number): boolean =>
  expiresAt !== undefined && (readStoredTime(expiresAt) ?? 0) <= now

/** Returns a version with its value. Throws `SECRET_VERSION_UNKNOWN` if it does not exist, or its value is erased. */
export function heldVersion(values: SecretValues, valueVersion: number): ValueVersion & { readonly value: Secret } {
  const version = versionOf(values, valueVersion)
  if (!version?.value) {
    throw new SecretsError(
      'SECRET_VERSION_UNKNOWN',
      'the secret has no such version, or its value was erased; look at its versions',
    )
  }
  return { ...version, value: version.value }
}

/**
 * Checks that a version of a value has not expired at `now`.
 *
 * @throws {@link SecretsError} `SECRET_EXPIRED`
 */
export function checkExpiry(version: ValueVersion, now: number): void {
  if (isExpired(version, now))
    throw new SecretsError('SECRET_EXPIRED', 'the value of the secret has expired; update it')
}

/** Returns the ids of the tasks that are pinned to a version of a secret, grouped by version number. */
function pinsOf(parts: CatalogueParts, secretId: string): ReadonlyMap<number, readonly string[]> {
  const pins = new Map<number, string[]>()
  for (const [taskId, { references }] of parts.tasksBySecret.get(secretId)?.entries() ?? []) {
    const version = references.find((reference) => reference.secretId === secretId)?.version
    if (version !== undefined) pins.set(version, [...(pins.get(version) ?? []), taskId])
  }
  return pins
}

/**
 * Orders versions for erasing. A version comes first if a rollback has copied its value to a newer version, because
 * erasing it loses no value.
 */
function repeatedFirst(values: SecretValues, kept: readonly ValueVersion[]): readonly ValueVersion[] {
  const isRepeated = ({ valueVersion }: ValueVersion): boolean =>
    values.versions.some(
      (one) =>
        one.valueVersion > valueVersion &&
        one.value !== null &&
        originOf(values, one.valueVersion) === originOf(values, valueVersion),
    )
  return [...kept.filter(isRepeated), ...kept.filter((one) => !isRepeated(one))]
}

/** Returns the events that erase former values which have expired or exceed `keep`. Pinned versions stay. */
function outlived(parts: CatalogueParts, id: string, values: SecretValues, now: number): Events {
  const { current, next, previous, keep, versions } = values
  const former = versions.filter(
    ({ value, valueVersion }) => value !== null && valueVersion !== current && valueVersion !== next,
  )
  const expired = former.filter((version) => isExpired(version, now))
  const kept = former.filter((version) => !expired.includes(version) && version.valueVersion !== previous)
  const surplus = kept.length <= keep ? [] : repeatedFirst(values, kept).slice(0, kept.length - keep)
  const going = [...expired, ...surplus]
  if (going.length === 0) return []
  const pins = pinsOf(parts, id)
  return going
    .filter(({ valueVersion }) => !pins.has(valueVersion))
    .map(({ valueVersion }) => ({ type: 'version-retired', id, valueVersion, at: now }))
}

function checkRoom(parts: CatalogueParts, id: string, { versions }: SecretValues, erased: number): void {
  if (versions.filter(({ value }) => value !== null).length - erased <= MAX_KEPT_VALUES + 2) return
  const taskIds = [...pinsOf(parts, id).values()].flat()
  throw neededBy(taskIds, `more than ${MAX_KEPT_VALUES} former versions of the secret are needed`)
}

function withUpdated(parts: CatalogueParts, { id, values }: CataloguedSecret, event: ValueUpdated): Events {
  const after = withUpdate(values, event)
  const erased = outlived(parts, id, after, event.at)
  checkRoom(parts, id, after, erased.length)
  return [event, ...erased]
}

function nextVersion(values: SecretValues, { minVersion = 1 }: { readonly minVersion?: number }): number {
  if (!Number.isSafeInteger(minVersion)) throw new RangeError('expected a whole number as minVersion')
  return Math.max(newestVersion(values) + 1, minVersion)
}

const rotating = (): SecretsError =>
  new SecretsError(
    'SECRET_ROTATING',
    'two values of the secret are valid while it is rotated; retire the one that you no longer need, then update',
  )

export function update(parts: CatalogueParts, secret: CataloguedSecret, command: CommandOf<'update'>): Events {
  const { value, expiresAt, keep, next = false, now } = command
  checkValueSize(value.length)
  if (expiresAt !== undefined && !(expiresAt > now && Number.isFinite(expiresAt)))
    throw new SecretsError('SECRET_EXPIRED', 'the value would have expired already; give a later expiry time')
  if (keep !== undefined && !(Number.isInteger(keep) && keep >= 0 && keep <= MAX_KEPT_VALUES))
    throw new RangeError(`expected 0 to ${MAX_KEPT_VALUES} former values to keep`)
  const { id, values } = secret
  // A caller that has lost the answer repeats the command. So an identical update causes no event.
  const before = versionOf(values, next ? (values.next ?? values.current) : values.current)
  using given = Secret.copyOf(value)
  const isSame = before?.value?.equals(given) === true && before.expiresAt === expiresAt
  const isRotating = values.next !== null || values.previous !== null
  const needsNumber = !isRotating && newestVersion(values) < (command.minVersion ?? 0)
  if (isSame && !needsNumber && (!next || values.next !== null) && (keep ?? values.keep) === values.keep) return []
  if (isRotating) throw rotating()
  // A rotation needs two different values. If both were equal, neither could be erased at its end.
  if (next && before?.value?.equals(given) === true)
    throw new SecretsError('SECRET_IN_USE', 'tasks have this value now; rotate the secret to another one')
  return withUpdated(parts, secret, {
    type: 'value-updated',
    id,
    valueVersion: nextVersion(values, command),
    value: new Uint8Array(value),
    at: now,
    ...(expiresAt === undefined ? {} : { expiresAt }),
    ...(keep === undefined ? {} : { keep }),
    ...(next ? { next } : {}),
  })
}

/**
 * Returns the version with the value that tasks had before the current value. If that value was erased, it throws, and
 * does not choose an older value. The source of the secret may have revoked the older value long ago.
 */
function versionBefore({ values, value }: CataloguedSecret): number {
  const origin = originOf(values, values.current)
  for (const { valueVersion, withdrawn } of values.versions.toReversed()) {
    if (valueVersion >= values.current || isStoredTrue(withdrawn)) continue
    const holder = holderOf(values, valueVersion)
    if (holder?.value?.equals(value) === false) return holder.valueVersion
    // Skip an erased version that is newer than `origin`. The rollback to `origin` has already undone it.
    if (holder === null && valueVersion < origin)
      throw new SecretsError(
        'SECRET_VERSION_UNKNOWN',
        `the former value, version ${valueVersion}, was erased; update the secret, or name an older version`,
      )
  }
  throw new SecretsError('SECRET_VERSION_UNKNOWN', 'the secret has no former value; update it instead')
}

export function rollback(parts: CatalogueParts, secret: CataloguedSecret, command: CommandOf<'rollback'>): Events {
  const { id, values } = secret
  if (isGoingBack(values)) {
    // A repeated rollback must not turn the rotation forward again.
    if (originOf(values, command.to ?? values.current) === originOf(values, values.current)) return []
    throw new SecretsError(
      'SECRET_ROTATING',
      'the rotation of the secret is being rolled back, and tasks get the former value already; continue the rotation to end it',
    )
  }
  if (values.next !== null && command.to === undefined) throw rotating()
  const to = command.to ?? values.previous ?? versionBefore(secret)
  const source = heldVersion(values, to)
  // During a rotation, only the version `previous` may become current again. Tasks already have that value.
  if (values.next !== null || (values.previous !== null && values.previous !== to)) throw rotating()
  if (to === values.previous && isExpired(source, command.now))
    throw new SecretsError('SECRET_EXPIRED', 'the former value has expired; continue the rotation instead')
  checkExpiry(source, command.now)
  if (to === values.current) return []
  return withUpdated(parts, secret, {
    type: 'value-updated',
    id,
    valueVersion: nextVersion(values, command),
    from: to,
    at: command.now,
    ...(source.expiresAt === undefined ? {} : { expiresAt: source.expiresAt }),
  })
}

export function switchOver({ id, values }: CataloguedSecret, command: CommandOf<'switch'>): Events {
  const { valueVersion, now } = command
  if (valueVersion === values.current && values.previous !== null) return []
  if (valueVersion === values.next) return [{ type: 'value-switched', id, at: now }]
  throw new SecretsError(
    'SECRET_VERSION_UNKNOWN',
    'this version is not the next one of a rotation; look at the versions of the secret',
  )
}

export function retire(parts: CatalogueParts, secret: CataloguedSecret, command: CommandOf<'retire'>): Events {
  const { id, values } = secret
  const { valueVersion, now } = command
  const holder = holderOf(values, valueVersion)
  if (holder === null && versionOf(values, valueVersion) !== null) return []
  const { value } = heldVersion(values, holder?.valueVersion ?? valueVersion)
  if (value.equals(secret.value)) {
    throw new SecretsError(
      'SECRET_IN_USE',
      'this is the value that tasks get now; update the secret or roll it back first',
    )
  }
  // Erase all versions with this value. Otherwise the value would still be stored.
  const going = values.versions.filter((one) => one.value?.equals(value) === true)
  const pins = pinsOf(parts, id)
  const taskIds = going.flatMap((one) => pins.get(one.valueVersion) ?? [])
  if (taskIds.length > 0) throw neededBy(taskIds, 'this version is needed')
  return going.map((one) => ({ type: 'version-retired', id, valueVersion: one.valueVersion, at: now }))
}

export const clearUp = (parts: CatalogueParts, now: number): Events =>
  [...parts.updated.entries()].flatMap(([id, values]) => outlived(parts, id, values, now))
