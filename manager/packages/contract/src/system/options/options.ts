import { isUint8Array } from 'node:util/types'
import {
  checkNotPolluted,
  checkArgument as checkRule,
  DIRECTORY,
  OBJECT,
  optional,
  POSITIVE_WHOLE_NUMBER,
  type Rule,
  type Rules,
  readOptions,
  STRING_OR_BYTES,
  UNLOCK_KEYS,
  WHOLE_NUMBER,
} from '@leastwise/base'

type ValueCheck = Rule['test']

const isString = (value: unknown): value is string => typeof value === 'string'
const isObject = (value: unknown): value is object => OBJECT.test(value)
const isStringOrBytes = STRING_OR_BYTES.test

/**
 * Accepts only a plain object. A `Map` or a promise has no enumerable fields, and would otherwise be accepted as an
 * empty object.
 */
function isRecordOf(value: unknown, isMember: ValueCheck): boolean {
  if (!isObject(value)) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  // The prototype is not compared with `Object.prototype`, because tests may run in another realm, which has its own
  // `Object`.
  return (prototype === null || Object.getPrototypeOf(prototype) === null) && Object.values(value).every(isMember)
}

/** Whether `JSON.stringify` can encode the value. False for a function, a big integer, or a circular structure. */
function isJson(value: unknown): boolean {
  try {
    return typeof JSON.stringify(value) === 'string'
  } catch {
    return false
  }
}

const isNonEmptyString = (value: unknown): value is string => isString(value) && value !== ''

const SECRET_FILE_FIELDS = ['gid', 'mode', 'uid', 'version']

/** Whether the value is a secret's name, or a name with a version, an owner or a mode. */
function isSecretFile(value: unknown): boolean {
  if (!isObject(value)) return isString(value)
  const { name, ...details } = value as Readonly<Record<string, unknown>>
  return (
    isString(name) &&
    Object.entries(details).every(([key, one]) => SECRET_FILE_FIELDS.includes(key) && Number.isSafeInteger(one))
  )
}

/** Whether the value is a template's text, or its text with a format. */
function isTemplate(value: unknown): boolean {
  if (!isRecordOf(value, isString)) return isString(value)
  return ['text', 'format,text'].includes(
    Object.keys(value as object)
      .sort()
      .join(),
  )
}

/** The type checks for option values. Each key is the wording that the error message uses. */
const TYPE_CHECKS = {
  anything: () => true,
  'a function': (value) => typeof value === 'function',
  'a string': isString,
  'a string or bytes': isStringOrBytes,
  'a whole number': WHOLE_NUMBER.test,
  'a whole number from 1 up': POSITIVE_WHOLE_NUMBER.test,
  'an object': isObject,
  'an unlock key or a pair of keys': UNLOCK_KEYS.test,
  'the path of a directory': DIRECTORY.test,
  'a list of strings': (value) => Array.isArray(value) && value.every(isString),
  'a name or id': isNonEmptyString,
  'a number': (value) => typeof value === 'number' && !Number.isNaN(value),
  'a string or a list of strings': (value) => isString(value) || (Array.isArray(value) && value.every(isString)),
  'a string, bytes or a function': (value) => isStringOrBytes(value) || typeof value === 'function',
  '{ zone } or { nodeId }': (value) =>
    isRecordOf(value, isNonEmptyString) && ['nodeId', 'zone'].includes(Object.keys(value as object).join()),
  bytes: isUint8Array,
  JSON: isJson,
  'one or more strings that are not empty': (value) =>
    isNonEmptyString(value) || (Array.isArray(value) && value.length > 0 && value.every(isNonEmptyString)),
  'an address { host, port }': (value) => isObject(value) && 'host' in value && 'port' in value && isString(value.host),
  'an AbortSignal': (value) => value instanceof AbortSignal,
  'an id': isNonEmptyString,
  "names by files, such as { password: 'db-password' }": (value) => isRecordOf(value, isSecretFile),
  'strings by names': (value) => isRecordOf(value, isString),
  'strings by names, or { text, format }': (value) => isRecordOf(value, isTemplate),
  'strings or bytes by names': (value) => isRecordOf(value, isStringOrBytes),
  'the path of a file': DIRECTORY.test,
  'true or false': (value) => typeof value === 'boolean',
  "'continue' or 'back'": (value) => value === 'continue' || value === 'back',
  "'root' or 'intermediate'": (value) => value === 'root' || value === 'intermediate',
  "'worker' or 'manager'": (value) => value === 'worker' || value === 'manager',
} satisfies Readonly<Record<string, ValueCheck>>

/** The expected type of a value, in the words of an error message. */
export type ExpectedType = keyof typeof TYPE_CHECKS

/** The rule for each type, and for its optional form with a question mark. */
const RULES_BY_TYPE = Object.fromEntries(
  Object.entries<ValueCheck>(TYPE_CHECKS).flatMap(([expected, test]) => [
    [expected, { expected, test }],
    [`${expected}?`, optional({ expected, test })],
  ]),
) as Readonly<Record<ExpectedType | `${ExpectedType}?`, Rule>>

/** The expected type of each option. A table that lacks an option does not compile. */
type OptionTable<Options> = Readonly<Record<keyof Rules<Options>, ExpectedType | `${ExpectedType}?`>>

export const hasExpectedType = (value: unknown, wanted: ExpectedType): boolean => TYPE_CHECKS[wanted](value)

/** @throws TypeError that names the call and the argument, and says what is expected. */
export function checkArgument(call: string, name: string, value: unknown, wanted: ExpectedType): void {
  checkRule(call, name, value, RULES_BY_TYPE[wanted])
}

/**
 * Validates the names and types of the options, and returns them. A mistyped name would otherwise be silently ignored.
 *
 * @param wanted - The expected type of each option. A question mark makes the option optional.
 * @throws TypeError with the name of the first invalid option.
 */
export function validateOptions<Options extends object>(
  call: string,
  options: Options,
  wanted: NoInfer<OptionTable<Options>>,
): Options {
  const rules: Record<string, Rule> = {}
  for (const [name, type] of Object.entries<keyof typeof RULES_BY_TYPE>(wanted)) {
    // The caller goes on with its own object, which would inherit this field.
    if (isObject(options) && !Object.hasOwn(options, name)) checkNotPolluted(name)
    rules[name] = RULES_BY_TYPE[type]
  }
  readOptions(call, options, rules as Rules<Options>)
  return options
}

/**
 * Refuses options that are explicitly set to `undefined`. Such a value may come from an environment variable that is
 * not set.
 */
export function refuseUndefinedOptions(call: string, options: object): void {
  const missing = Object.entries(options).find(([, value]) => value === undefined)?.[0]
  if (missing !== undefined) throw new TypeError(`${call}: ${missing} is undefined; leave it out, or give a value`)
}
