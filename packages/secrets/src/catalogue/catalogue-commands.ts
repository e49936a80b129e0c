// The commands of the catalogue, and the check of their fields' names and types, for callers in plain JavaScript. A
// command asks for a change. `catalogue.ts` decides whether it is allowed.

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
import type { GivenReference, GrantReference } from '../reference.ts'
import type { Secret } from '../secret.ts'
import type { Reach } from './reach.ts'

/** A command of {@link secretCatalogue}. The caller supplies unique ids, and times in epoch milliseconds. */
export type SecretCatalogueCommand =
  | (Reach & {
      readonly type: 'create'
      readonly id: string
      readonly name: string
      /** The value of the secret: 1 to 511,999 bytes, and not only line ends. They are copied. */
      readonly value: Uint8Array
      readonly labels: Readonly<Record<string, string>>
      readonly now: number
    })
  | {
      readonly type: 'update-labels'
      readonly id: string
      /** The new labels. They replace all existing labels. */
      readonly labels: Readonly<Record<string, string>>
      /** The `version` of the secret that the caller has read. If it has changed since, the command is refused. */
      readonly version: number
      readonly now: number
    }
  | {
      /**
       * Sets a new value for all tasks that have the secret. With `next`, it starts a rotation instead: both values are
       * valid, and the new one becomes current at the `switch` command.
       */
      readonly type: 'update'
      readonly id: string
      /** The new value: 1 to 511,999 bytes, and not only line ends. They are copied. */
      readonly value: Uint8Array
      /**
       * When the value expires at its source, in epoch milliseconds. From then on, no new task gets it. An expired
       * value is erased once it is no longer the current one.
       */
      readonly expiresAt?: number
      /** How many former values to keep from now on, at most 30. A new secret keeps 2. If absent, it is unchanged. */
      readonly keep?: number
      readonly next?: boolean
      /**
       * The lowest number for the new version. After a restore from a backup, pass a number above all lost versions,
       * because workers refuse a version below the one that they hold. If the newest version is below this number, even
       * an unchanged value gets a new version.
       */
      readonly minVersion?: number
      readonly now: number
    }
  | {
      /** Creates a new version that has the value of an earlier version. */
      readonly type: 'rollback'
      readonly id: string
      /** The version whose value to restore. Default: the value that tasks had before the current one. */
      readonly to?: number
      /** The lowest number for the new version, as for `update`. */
      readonly minVersion?: number
      readonly now: number
    }
  /** Makes the next version of a rotation the current one. The previous version stays valid until it is retired. */
  | { readonly type: 'switch'; readonly id: string; readonly valueVersion: number; readonly now: number }
  /** Erases the value of a version, and of every other version that has the same value. */
  | { readonly type: 'retire'; readonly id: string; readonly valueVersion: number; readonly now: number }
  /** Erases, in all secrets, the former values that have expired or that exceed the number to keep. */
  | { readonly type: 'clear-up'; readonly now: number }
  | { readonly type: 'remove'; readonly id: string }
  | {
      readonly type: 'grant'
      readonly taskId: string
      readonly nodeId: string
      /** The zone of the node, if it has one. Take it from your own records, and never from the node itself. */
      readonly zone?: string
      /** The service to which the task belongs, if any. */
      readonly service?: string
      readonly references: readonly GrantReference[]
      /** The current time. It is required if a value has an expiry, and an expired value is refused. */
      readonly now?: number
    }
  | { readonly type: 'release'; readonly taskId: string }
  | { readonly type: 'release-node'; readonly nodeId: string }

/** A command that may leave out the fields with defaults, and may have a string or a `Secret` as its value. */
export type SecretCatalogueInput =
  | SecretCatalogueCommand
  | (Omit<Extract<SecretCatalogueCommand, { type: 'create' }>, 'labels' | 'value'> & {
      readonly value: Secret | string | Uint8Array
      readonly labels?: Readonly<Record<string, string>>
    })
  | (Omit<Extract<SecretCatalogueCommand, { type: 'update' }>, 'value'> & {
      readonly value: Secret | string | Uint8Array
    })
  | (Omit<Extract<SecretCatalogueCommand, { type: 'grant' }>, 'references'> & {
      readonly references: readonly GivenReference[]
    })

export type CommandOf<Type> = SecretCatalogueCommand & { readonly type: Type }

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
const ARRAY: Rule = { expected: 'an array', test: (list) => Array.isArray(list) }
const NAMES = limit(ARRAY)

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
    references: ARRAY,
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
