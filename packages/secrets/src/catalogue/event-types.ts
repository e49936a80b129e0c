import { checkArray, checkNumber, checkObject, checkOneOf, checkString, checkStringOrNumber } from '@leastwise/base'
import { checkLabelValue } from '../limits.ts'
import type { SecretCatalogueEvent } from './catalogue-events.ts'

type Check = (name: string, value: unknown) => void
type Fields = Readonly<Record<string, unknown>>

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
export function checkEventTypes(event: Fields): void {
  const { type } = event
  checkOneOf('event.type', type, Object.keys(CHECKS) as SecretCatalogueEvent['type'][])
  objectOf(CHECKS[type])('event', event)
}
