import {
  checkArray,
  checkBytes,
  checkNumber,
  checkObject,
  checkOneOf,
  checkString,
  checkStringOrNumber,
  decodeUnpaddedBase64,
  encodeUnpaddedBase64,
  isBytes,
  plainClassOf,
  wrongArgument,
} from '@leastwise/base'
import {
  type AssignedTask,
  type AssignmentChange,
  type AssignmentSet,
  checkSet,
} from '../assignments/assignment-set.ts'
import type { SecretCatalogueEvent } from '../catalogue/catalogue-events.ts'
import type { GrantedTask } from '../catalogue/catalogue-state.ts'
import { SecretsError } from '../errors.ts'
import { checkLabelValue } from '../limits.ts'
import { Secret } from '../secret.ts'

// Events and assignment sets are encoded as JSON in UTF-8. The value of a secret is a base64 string without padding.

type Fields = Readonly<Record<string, unknown>>

function isExactInJson(value: unknown): boolean {
  if (typeof value === 'number') return Number.isFinite(value)
  if (typeof value !== 'object') return value === undefined || typeof value === 'string' || typeof value === 'boolean'
  return (
    value === null || Array.isArray(value) || plainClassOf(value) === 'Object' || Object.getPrototypeOf(value) === null
  )
}

/** Like `JSON.stringify`, but refuses each value that JSON would change, such as bytes, a `Date` or a `Map`. */
function encodeJson(name: string, value: unknown): Uint8Array<ArrayBuffer> {
  const text = JSON.stringify(value, function (this: Fields, key, converted: unknown) {
    if (!isExactInJson(this[key])) throw wrongArgument(`each field of ${name}`, 'JSON data', this[key])
    return converted
  })
  return new TextEncoder().encode(text)
}

function decodeJson<Value>(encoded: Uint8Array | string, read: (json: Fields) => Value, refuse: () => Error): Value {
  if (typeof encoded !== 'string' && !isBytes(encoded)) throw wrongArgument('encoded', 'bytes or a string', encoded)
  try {
    const text = typeof encoded === 'string' ? encoded : new TextDecoder('utf-8', { fatal: true }).decode(encoded)
    return read(JSON.parse(text) as Fields)
  } catch {
    // The cause is left out, because the errors of `JSON.parse` quote the text.
    throw refuse()
  }
}

function encodeValue(value: unknown): string {
  checkBytes('the value in an event', value)
  return encodeUnpaddedBase64(value)
}

function decodeValue(text: unknown): Uint8Array {
  const bytes = typeof text === 'string' && text !== '' ? decodeUnpaddedBase64(text) : null
  if (bytes === null) throw new TypeError('a value is not in base64')
  return bytes
}

type Check = (name: string, value: unknown) => void

const allowing =
  (absent: null | undefined, check: Check): Check =>
  (name, value) => {
    if (value !== absent) check(name, value)
  }

const objectOf =
  (checks: Readonly<Record<string, Check>>): Check =>
  (name, value) => {
    checkObject(name, value)
    for (const [field, check] of Object.entries(checks)) check(`${name}.${field}`, (value as Fields)[field])
  }

const listOf =
  (check: Check): Check =>
  (name, value) => {
    checkArray(name, value)
    for (const item of value as readonly unknown[]) check(`${name}[]`, item)
  }

const checkLabels: Check = (name, value) => {
  checkObject(name, value)
  for (const label of Object.values(value as Fields)) checkLabelValue(`each value of ${name}`, label)
}

/** Returns the checks of the fields for each type of event. */
function createChecks(): Readonly<Record<SecretCatalogueEvent['type'], Readonly<Record<string, Check>>>> {
  const optionalNumber = allowing(undefined, checkNumber)
  const numberOrNull = allowing(null, checkNumber)
  const optionalNames = allowing(undefined, listOf(checkString))
  const secret = {
    id: checkStringOrNumber,
    name: checkStringOrNumber,
    labels: checkLabels,
    zones: optionalNames,
    services: optionalNames,
  }
  const version = { valueVersion: checkNumber, at: checkNumber, from: optionalNumber, expiresAt: optionalNumber }
  const reference = {
    secretId: checkStringOrNumber,
    target: checkStringOrNumber,
    uid: numberOrNull,
    gid: numberOrNull,
    mode: checkNumber,
    version: optionalNumber,
  }
  return {
    'secret-created': { ...secret, at: checkNumber },
    'secret-labelled': { id: checkStringOrNumber, labels: checkLabels, version: checkNumber, at: checkNumber },
    'secret-removed': { id: checkStringOrNumber },
    'secret-restored': {
      ...secret,
      createdAt: checkNumber,
      updatedAt: checkNumber,
      version: checkNumber,
      current: checkNumber,
      next: numberOrNull,
      previous: numberOrNull,
      keep: checkNumber,
      versions: listOf(objectOf({ ...version, sizeBytes: checkNumber, retiredAt: optionalNumber })),
    },
    'task-granted': {
      taskId: checkStringOrNumber,
      nodeId: checkStringOrNumber,
      references: listOf(objectOf(reference)),
    },
    'task-released': { taskId: checkStringOrNumber },
    'value-switched': { id: checkStringOrNumber, at: checkNumber },
    'value-updated': { id: checkStringOrNumber, ...version, keep: optionalNumber },
    'version-retired': { id: checkStringOrNumber, valueVersion: checkNumber, at: checkNumber },
  }
}

const CHECKS = /* @__PURE__ */ createChecks()

/**
 * Checks the types of an event's fields. The values of secrets are left out, because their type depends on the encoding.
 *
 * @throws TypeError for an unknown event, and for a field that is missing or has a wrong type.
 */
function checkEventTypes(event: Fields): void {
  const { type } = event
  checkOneOf('event.type', type, Object.keys(CHECKS) as SecretCatalogueEvent['type'][])
  objectOf(CHECKS[type])('event', event)
}

/** Validates an event, and returns a copy in which each value of a secret is converted. */
function convertValues(event: Fields, convert: (value: unknown) => unknown): Fields {
  checkEventTypes(event)
  const { type, from, value, versions } = event
  if (type === 'secret-created' || (type === 'value-updated' && from === undefined))
    return { ...event, value: convert(value) }
  if (type !== 'secret-restored') return event
  const convertVersion = (one: Fields): Fields =>
    one['value'] === undefined ? one : { ...one, value: convert(one['value']) }
  return { ...event, versions: (versions as readonly Fields[]).map(convertVersion) }
}

/**
 * Encodes an event of `secretCatalogue` as bytes, for the application's own log or database. The values of secrets in
 * the result are not encrypted, so the application must encrypt it.
 *
 * @throws TypeError if a field is missing or has a wrong type.
 *
 * @example
 * ```ts
 * import { memoryLog } from 'leastwise/raftlog'
 * import { encodeCatalogueEvent, secretCatalogue } from 'leastwise/secrets'
 *
 * const { initial, decide } = secretCatalogue
 * const value = Buffer.from('1234')
 * const events = decide(initial, { type: 'create', id: 's1', name: 'db', value, labels: {}, now: Date.now() })
 *
 * await using log = memoryLog() // `openLog` gives an encrypted log on a disk
 * await log.append(events.map(encodeCatalogueEvent))
 * ```
 */
export const encodeCatalogueEvent = (event: SecretCatalogueEvent): Uint8Array<ArrayBuffer> =>
  encodeJson('an event', convertValues({ ...event }, encodeValue))

/** Returns the text of {@link encodeCatalogueEvent} faster, for an event that holds no object of the application. */
export const textOfOwnEvent = (event: SecretCatalogueEvent): string =>
  JSON.stringify(convertValues({ ...event }, encodeValue))

/**
 * Decodes a result of {@link encodeCatalogueEvent}, as bytes or as text.
 *
 * @throws {@link SecretsError} `CATALOGUE_EVENT_INVALID` for other data.
 *
 * @example
 * ```ts
 * import { decodeCatalogueEvent, encodeCatalogueEvent, secretByName, secretCatalogue } from 'leastwise/secrets'
 *
 * const { initial, decide, evolve } = secretCatalogue
 * const value = Buffer.from('1234')
 * const events = decide(initial, { type: 'create', id: 's1', name: 'db', value, labels: {}, now: Date.now() })
 * const rows = events.map(encodeCatalogueEvent) // in your database
 *
 * const state = rows.map(decodeCatalogueEvent).reduce(evolve, initial) // at the next start
 * assert.equal(secretByName(state, 'db')?.id, 's1')
 * ```
 */
export const decodeCatalogueEvent = (encoded: Uint8Array | string): SecretCatalogueEvent =>
  decodeJson(
    encoded,
    (json) => convertValues(json, decodeValue) as unknown as SecretCatalogueEvent,
    () =>
      new SecretsError(
        'CATALOGUE_EVENT_INVALID',
        'the data is not an event of the catalogue of secrets; store events with encodeCatalogueEvent',
      ),
  )

/** Returns a copy of a change in which the value of a secret is converted. */
const convertChange = (change: AssignmentChange<AssignedTask>, convert: (value: Secret) => unknown): unknown =>
  change.action === 'update' && change.item.kind === 'secret'
    ? {
        ...change,
        item: { ...change.item, secret: { ...change.item.secret, value: convert(change.item.secret.value) } },
      }
    : change

/**
 * Encodes an assignment set as bytes, for sending it from a manager to a worker. The values of secrets in the result
 * are not encrypted. So send it only over TLS, and only to the node that the assignments are for.
 *
 * @throws TypeError if a task has a field that JSON would change, such as bytes or a `Date`.
 *
 * @example
 * ```ts
 * import { completeSet, decodeAssignmentSet, encodeAssignmentSet, Secret } from 'leastwise/secrets'
 *
 * using value = new Secret(Buffer.from('1234'))
 * const set = completeSet({ secrets: [{ id: 's1', name: 'db', value }], tasks: [{ id: 'task-1', secretIds: ['s1'] }] })
 *
 * const body = encodeAssignmentSet(set) // the response to the request of a worker, over TLS
 * assert.equal(decodeAssignmentSet(body).type, 'complete')
 * ```
 */
export function encodeAssignmentSet(set: AssignmentSet<AssignedTask>): Uint8Array<ArrayBuffer> {
  checkSet(set.appliesTo, set)
  return encodeJson('an assignment set', withEncodedValues(set))
}

const withEncodedValues = (set: AssignmentSet<AssignedTask>): unknown => ({
  ...set,
  changes: set.changes.map((change) => convertChange(change, (value) => value.expose(encodeUnpaddedBase64))),
})

/** Returns the text of {@link encodeAssignmentSet} faster, for a set that holds no object of the application. */
export const textOfOwnSet = (set: AssignmentSet<AssignedTask>): string => JSON.stringify(withEncodedValues(set))

/**
 * Decodes a result of {@link encodeAssignmentSet}, as bytes or as text. Dispose the values of the set when you no
 * longer need them. Only the fields `id` and `secretIds` of each task are validated, so check your own fields yourself.
 *
 * @throws {@link SecretsError} `ASSIGNMENT_INVALID` for other data.
 *
 * @example
 * ```ts
 * import { completeSet, createHold, decodeAssignmentSet, encodeAssignmentSet, Secret } from 'leastwise/secrets'
 *
 * using value = new Secret(Buffer.from('1234'))
 * const tasks = [{ id: 'task-1', secretIds: ['s1'] }]
 * const body = encodeAssignmentSet(completeSet({ secrets: [{ id: 's1', name: 'db', value }], tasks }))
 *
 * // A worker has received `body`.
 * using hold = createHold()
 * hold.apply(decodeAssignmentSet(body))
 * using pin = await hold.reader('task-1').read('s1', { signal: AbortSignal.timeout(5000) })
 * assert.ok(pin.equals(value))
 * ```
 */
export const decodeAssignmentSet = <Task extends AssignedTask = GrantedTask>(
  encoded: Uint8Array | string,
): AssignmentSet<Task> =>
  decodeJson(
    encoded,
    (json) => {
      const changes = (json['changes'] as readonly AssignmentChange<Task>[]).map((change) =>
        convertChange(change, (text) => new Secret(decodeValue(text))),
      )
      const set = { ...json, changes } as unknown as AssignmentSet<Task>
      checkSet(set.appliesTo, set)
      return set
    },
    () =>
      new SecretsError('ASSIGNMENT_INVALID', 'the data is not an assignment set; send sets with encodeAssignmentSet'),
  )
