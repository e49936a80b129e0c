// Checks the names and types of a command's fields, for callers in plain JavaScript.

import {
  ANYTHING,
  BOOLEAN,
  checkArgument,
  checkOneOf,
  limit,
  NUMBER,
  numberRule,
  OBJECT,
  optional,
  type Rule,
  type Rules,
  readOptions,
  SHARED_BY_PURE_CALLS,
  STRING,
} from '@leastwise/base'
import type { SecretCatalogueInput } from './catalogue-events.ts'

type CommandType = SecretCatalogueInput['type']
type RulesByType = { readonly [Type in CommandType]: Rules<Extract<SecretCatalogueInput, { type: Type }>> }

/** An application may use the number of a row as an id. */
const ID: Rule = {
  expected: 'a string',
  test: (id) => typeof id === 'string' || typeof id === 'bigint' || NUMBER.test(id),
}
/** A number outside its range gets an error of its own later. */
const ANY_NUMBER = numberRule('a number', () => true)
const TIME = numberRule('a number of milliseconds since 1970', () => true)
const NAMES = limit({ expected: 'an array', test: (names) => Array.isArray(names) })
const REFERENCES: Rule = { expected: 'an array', test: (references) => Array.isArray(references) }

/** An update may repeat the zones and services of its secret. */
const UPDATE = {
  type: STRING,
  id: ID,
  value: ANYTHING,
  expiresAt: limit(TIME),
  keep: optional(ANY_NUMBER),
  next: optional(BOOLEAN),
  minVersion: optional(ANY_NUMBER),
  zones: NAMES,
  services: NAMES,
  now: TIME,
}

const RULES: RulesByType = {
  create: {
    type: STRING,
    id: ID,
    name: STRING,
    value: ANYTHING,
    labels: optional(OBJECT),
    zones: NAMES,
    services: NAMES,
    now: TIME,
  },
  'update-labels': { type: STRING, id: ID, labels: OBJECT, version: ANY_NUMBER, now: TIME },
  update: UPDATE,
  rollback: { type: STRING, id: ID, to: optional(ANY_NUMBER), minVersion: optional(ANY_NUMBER), now: TIME },
  switch: { type: STRING, id: ID, valueVersion: ANY_NUMBER, now: TIME },
  retire: { type: STRING, id: ID, valueVersion: ANY_NUMBER, now: TIME },
  'clear-up': { type: STRING, now: TIME },
  remove: { type: STRING, id: ID },
  grant: {
    type: STRING,
    taskId: ID,
    nodeId: ID,
    // A zone or a service of another type is in no list, so it gets no restricted secret.
    zone: ANYTHING,
    service: ANYTHING,
    references: REFERENCES,
    now: optional(TIME),
  },
  release: { type: STRING, taskId: ID },
  'release-node': { type: STRING, nodeId: ID },
}

/**
 * Returns a checked, shallow copy of a command.
 *
 * @throws TypeError for a field that does not exist or has a wrong type, and for a limit that is undefined.
 */
export function readCommand(givenCommand: SecretCatalogueInput): SecretCatalogueInput {
  const { type } = givenCommand
  checkOneOf('the type of a command', type, Object.keys(RULES))
  const call = `the command ${type}`
  const command = readOptions(call, givenCommand, RULES[type] as Rules<SecretCatalogueInput>, SHARED_BY_PURE_CALLS)
  const { now } = command as { readonly now?: unknown }
  if (typeof now === 'number' && !Number.isFinite(now))
    throw new RangeError('expected a timestamp in epoch milliseconds')
  if (command.type !== 'grant') return command
  for (const { secretId, version } of command.references) {
    checkArgument(call, 'secretId', secretId, ID)
    if (version !== undefined) checkArgument(call, 'version', version, ANY_NUMBER)
  }
  return command
}
