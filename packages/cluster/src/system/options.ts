import { isUint8Array } from 'node:util/types'

type Check = (value: unknown) => boolean

const isText = (value: unknown): value is string => typeof value === 'string'
const isBytes = (value: unknown): boolean => isText(value) || isUint8Array(value)
const isObject = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !isUint8Array(value)

/** Accepts only a plain object. A map or a promise has no enumerable fields, and would pass as an empty object. */
function isRecordOf(value: unknown, isMember: Check): boolean {
  if (!isObject(value)) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  // Tests may run in a realm of their own, with another `Object`.
  return (prototype === null || Object.getPrototypeOf(prototype) === null) && Object.values(value).every(isMember)
}

/** False for a function, a big integer, or a circular structure. */
function isJson(value: unknown): boolean {
  try {
    return typeof JSON.stringify(value) === 'string'
  } catch {
    return false
  }
}

/** Whether the value is a secret's name, or a name with a version. */
const isSecretMeant = (value: unknown): boolean =>
  isText(value) ||
  (isObject(value) &&
    Object.keys(value).sort().join() === 'name,version' &&
    isText((value as { readonly name?: unknown }).name) &&
    Number.isSafeInteger((value as { readonly version?: unknown }).version))

/** The checks for values. Each key is the wording that the error message uses. */
const WANTED = {
  anything: () => true,
  'a function': (value) => typeof value === 'function',
  'a list of texts': (value) => Array.isArray(value) && value.every(isText),
  'a name or id': (value) => isText(value) && value !== '',
  'a number': (value) => typeof value === 'number' && !Number.isNaN(value),
  'a text': isText,
  'a text or a list of texts': (value) => isText(value) || (Array.isArray(value) && value.every(isText)),
  'a text or bytes': isBytes,
  JSON: isJson,
  'a whole number': (value) => Number.isSafeInteger(value) && Number(value) >= 0,
  'a whole number from 1 up': (value) => Number.isSafeInteger(value) && Number(value) >= 1,
  'an address { host, port }': (value) => isObject(value) && 'host' in value && 'port' in value && isText(value.host),
  'an AbortSignal': (value) => value instanceof AbortSignal,
  'an id': (value) => isText(value) && value !== '',
  'an object': isObject,
  "names by files, such as { password: 'db-password' }": (value) => isRecordOf(value, isSecretMeant),
  'texts by names': (value) => isRecordOf(value, isText),
  'texts by names, or { text, format }': (value) =>
    isRecordOf(
      value,
      (one) => isText(one) || (isRecordOf(one, isText) && 'text' in Object(one) && 'format' in Object(one)),
    ),
  'texts or bytes by names': (value) => isRecordOf(value, isBytes),
  'the path of a directory': (value) => isText(value) && value !== '' && !value.includes('\0'),
  'true or false': (value) => typeof value === 'boolean',
  "'continue' or 'back'": (value) => value === 'continue' || value === 'back',
  "'root' or 'intermediate'": (value) => value === 'root' || value === 'intermediate',
  "'worker' or 'manager'": (value) => value === 'worker' || value === 'manager',
} satisfies Readonly<Record<string, Check>>

type Wanted = keyof typeof WANTED

/** Describes the type of a value. The value itself is left out, since it may be a secret. */
function kindOf(value: unknown): string {
  if (value === undefined || value === null || Number.isNaN(value)) return String(value)
  if (isUint8Array(value)) return 'bytes'
  if (Array.isArray(value)) return 'a list'
  if (isText(value)) return value === '' ? 'an empty text' : 'a text'
  if (typeof value === 'number')
    return value === 0 ? 'zero' : value < 0 ? 'a negative number' : Number.isInteger(value) ? 'a number' : 'a fraction'
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`
}

/** @throws TypeError that names the call and the argument, and says what is expected. */
export function checkArgument(call: string, name: string, value: unknown, wanted: Wanted): void {
  if (WANTED[wanted](value)) return
  const isOneOf = wanted.startsWith("'") && isText(value)
  throw new TypeError(`${call}: ${name} is ${isOneOf ? 'another text' : kindOf(value)}; give ${wanted}`)
}

/** @throws TypeError if an object from the caller, such as a module, lacks the property that is needed. */
export function checkMember(call: string, wanted: string, value: unknown, member: string): void {
  if ((Object(value ?? {}) as Readonly<Record<string, unknown>>)[member] === undefined)
    throw new TypeError(`${call}: give ${wanted}`)
}

/**
 * Validates the names and types of the options, and returns them. A mistyped name would otherwise be silently ignored.
 *
 * @param wanted - The expected type of each option. A question mark makes the option optional.
 * @throws TypeError with the name of the first invalid option.
 */
export function knownOptions<Options extends object>(
  call: string,
  options: Options,
  wanted: Readonly<Partial<Record<keyof Options & string, Wanted | `${Wanted}?`>>>,
): Options {
  const names = Object.keys(wanted)
  // A JavaScript caller may omit the options, or pass another type.
  if (!isObject(options)) throw new TypeError(`${call} wants an object with ${names.join(', ')}`)
  const unknown = Object.keys(options).find((name) => !names.includes(name))
  if (unknown !== undefined)
    throw new TypeError(`${call} has no option ${JSON.stringify(unknown)}; it has ${names.join(', ')}`)
  for (const [name, kind] of Object.entries<string>(wanted as Readonly<Record<string, string>>)) {
    const value = (options as Readonly<Record<string, unknown>>)[name]
    if (value !== undefined || !kind.endsWith('?')) checkArgument(call, name, value, kind.replace(/\?$/, '') as Wanted)
  }
  return options
}

/** Refuses options that are `undefined`. They may come from environment variables that are not set. */
export function noneUndefined(call: string, options: object): void {
  const missing = Object.entries(options).find(([, value]) => value === undefined)?.[0]
  if (missing !== undefined) throw new TypeError(`${call}: ${missing} is undefined; leave it out, or give a value`)
}
