// Checks options against a table of type names, and says what is wrong with a value. `options.ts` has the manager's
// types. A message never quotes a value, because the value may be a secret.

import {
  checkNotPolluted,
  DIRECTORY,
  describeType,
  hideCredentials,
  isBytes,
  isThenable,
  OBJECT,
  POSITIVE_WHOLE_NUMBER,
  remedyForArgument,
  STRING_OR_BYTES,
  UNLOCK_KEYS,
  WHOLE_NUMBER,
} from '@leastwise/base'

const isString = (value: unknown): value is string => typeof value === 'string'
const isRecord = (value: unknown): value is object => OBJECT.test(value)

/** A function that returns whether the value of an option has the expected type. */
export type ValueCheck = (value: unknown) => boolean

/** The common types of options. Each key is the wording that the error message uses. */
export const OPTION_TYPES = {
  anything: (): boolean => true,
  'a function': (value: unknown): boolean => typeof value === 'function',
  'a string': (value: unknown): value is string => isString(value),
  'a string or bytes': (value: unknown): boolean => STRING_OR_BYTES.test(value),
  'a whole number': (value: unknown): boolean => WHOLE_NUMBER.test(value),
  'a whole number from 1 up': (value: unknown): boolean => POSITIVE_WHOLE_NUMBER.test(value),
  'an object': (value: unknown): value is object => isRecord(value),
  'the path of a directory': DIRECTORY.test,
  'an unlock key or a pair of keys': UNLOCK_KEYS.test,
}

/** Like {@link describeType}, in the words of {@link OPTION_TYPES}. */
function describeOptionType(value: unknown): string {
  if (isBytes(value)) return 'bytes'
  if (Array.isArray(value)) return value.length === 0 ? 'an empty list' : 'a list'
  if (isRecord(value)) return 'an object'
  if (Number.isFinite(value) && (value as number) <= 0) return value === 0 ? 'zero' : 'a negative number'
  return describeType(value)
}

/** Says what is wrong with a value. Where its type is right, that is its form, or its first wrong item or member. */
function describeWrongValue(value: unknown, isExpected: ValueCheck): string {
  const type = describeOptionType(value)
  if (type === 'a string' && ['a', '/a'].some(isExpected)) return 'another string'
  if (type === 'a number' && isExpected(1)) return 'too large a number'
  if (type === 'a list' && isExpected(['a'])) {
    const items = Array.from(value as readonly unknown[])
    const at = items.findIndex((item) => !isExpected([item]))
    if (at < 0) return `a list of ${items.length} items`
    const item = items[at]
    const isExpectedItem = (one: unknown) => isExpected([one])
    return Array.isArray(item) ? type : `${type} in which item ${at + 1} is ${describeWrongValue(item, isExpectedItem)}`
  }
  if (!isRecord(value) || !isExpected({})) return type
  // For example, an environment variable is not set.
  const [key, member] =
    Object.entries<unknown>(value as Readonly<Record<string, unknown>>).find(
      ([name, one]) => typeof one !== 'object' && !isExpected({ [name]: one }),
    ) ?? []
  if (key === undefined) return type
  return `${type} in which ${JSON.stringify(hideCredentials(key))} is ${describeWrongValue(member, (one) => isExpected({ [key]: one }))}`
}

/**
 * Validates the type of one option.
 *
 * @param types - {@link OPTION_TYPES}, or a table with more types.
 * @throws TypeError that names the call and the option, and says what is expected.
 */
export function checkOption<Type extends string>(
  call: string,
  name: string,
  value: unknown,
  wanted: NoInfer<Type>,
  types: Readonly<Record<Type, ValueCheck>>,
): void {
  if (types[wanted](value)) return
  const isOneOf = wanted.startsWith("'") && isString(value)
  const found = isOneOf ? 'another string' : describeWrongValue(value, types[wanted])
  const isPathAsStore = isString(value) && /\bstore$/.test(name)
  const remedy = isPathAsStore
    ? ' from leastwise/stores, or a path as the option directory'
    : remedyForArgument(name, value)
  const result = typeof value === 'function' && wanted === 'an object' ? ', such as the result of its call' : ''
  throw new TypeError(`${call}: ${name} is ${found}; give ${wanted}${result}${remedy}`)
}

type OptionName<Options> = Options extends unknown ? keyof Options & string : never

/** The expected type of each option, of all forms of `Options`. A table that lacks an option does not compile. */
export type OptionTable<Options, Type extends string> = Readonly<Record<OptionName<Options>, Type | `${Type}?`>>

/**
 * Validates the names and types of the options, and returns them. A mistyped name would otherwise be silently ignored.
 *
 * @param wanted - The expected type of each option. A question mark makes the option optional.
 * @param types - {@link OPTION_TYPES}, or a table with more types.
 * @throws TypeError with the name of the first invalid option.
 */
export function checkOptions<Options extends object, Type extends string>(
  call: string,
  options: Options,
  wanted: NoInfer<OptionTable<Options, Type>>,
  types: Readonly<Record<Type, ValueCheck>>,
): Options {
  const names = Object.keys(wanted)
  // A JavaScript caller may omit the options, or pass another type.
  if (!isRecord(options)) throw new TypeError(`${call} wants an object with ${names.join(', ')}`)
  if (isThenable(options)) throw new TypeError(`${call}: the options are a promise; await it`)
  const unknown = Object.keys(options).find((name) => !names.includes(name))
  if (unknown !== undefined)
    throw new TypeError(
      `${call} has no option ${JSON.stringify(hideCredentials(unknown))}; it has ${names.join(', ') || 'none'}`,
    )
  for (const [name, kind] of Object.entries<string>(wanted as Readonly<Record<string, string>>)) {
    const value = (options as Readonly<Record<string, unknown>>)[name]
    if (value !== undefined && !Object.hasOwn(options, name)) checkNotPolluted(name)
    if (value !== undefined || !kind.endsWith('?'))
      checkOption(call, name, value, kind.replace(/\?$/, '') as Type, types)
  }
  return options
}
