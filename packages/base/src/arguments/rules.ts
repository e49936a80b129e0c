// The rules for `readOptions` that several packages use, and the functions that make further rules.

import { isBytes } from '../realms.ts'
import type { Rule } from './read-options.ts'

/** An option that may be omitted or `undefined`. */
/* @__NO_SIDE_EFFECTS__ */
export const optional = ({ expected, test }: Rule): Rule => ({
  expected,
  test: (value) => value === undefined || test(value),
})

/**
 * An option that restricts a call, such as a zone or a check. It may be omitted. But `undefined` is refused, because an
 * unset variable would otherwise lift the restriction.
 */
/* @__NO_SIDE_EFFECTS__ */
export const limit = ({ expected, test }: Rule): Rule => ({
  expected: `omitted or ${expected}`,
  test: (value) => value !== undefined && test(value),
  mayBeOmitted: true,
})

/* @__NO_SIDE_EFFECTS__ */
export const textRule = (expected: string, isValid: (text: string) => boolean): Rule => ({
  expected,
  test: (value) => typeof value === 'string' && isValid(value),
})

/* @__NO_SIDE_EFFECTS__ */
export const numberRule = (expected: string, isValid: (number: number) => boolean): Rule => ({
  expected,
  test: (value) => typeof value === 'number' && isValid(value),
})

/* @__NO_SIDE_EFFECTS__ */
export const oneOf = (...allowed: readonly string[]): Rule => ({
  expected: allowed.map((one) => `'${one}'`).join(' or '),
  test: (value) => allowed.includes(value as string),
})

/** An array whose items all follow a rule. A hole counts as `undefined`. */
/* @__NO_SIDE_EFFECTS__ */
export const listOf = (expected: string, { test }: Rule): Rule => ({
  expected,
  test: (value) => Array.isArray(value) && Array.from(value).every((item) => test(item)),
})

/** An object that is known by one member, such as a port or a state. */
/* @__NO_SIDE_EFFECTS__ */
export const having = (member: string | symbol, expected: string): Rule => ({
  expected,
  test: (value) => member in Object(value),
})

/** For an option whose value a later step refuses with a coded error. */
export const ANYTHING: Rule = { expected: 'anything', test: () => true }
export const BOOLEAN: Rule = { expected: 'true or false', test: (value) => typeof value === 'boolean' }
export const BYTES: Rule = { expected: 'a Uint8Array', test: isBytes }
export const FUNCTION: Rule = { expected: 'a function', test: (value) => typeof value === 'function' }
export const STRING: Rule = { expected: 'a string', test: (value) => typeof value === 'string' }

export const STRING_OR_BYTES: Rule = {
  expected: 'a string or bytes',
  test: (value) => typeof value === 'string' || isBytes(value),
}

export const OBJECT: Rule = {
  expected: 'an object',
  test: (value) => typeof value === 'object' && value !== null && !Array.isArray(value) && !isBytes(value),
}

/** For a number whose range a later step checks, with a coded error. */
export const ANY_NUMBER: Rule = numberRule('a number', () => true)
export const NUMBER: Rule = numberRule('a finite number', (number) => Number.isFinite(number))
export const WHOLE_NUMBER: Rule = numberRule('a whole number', (number) => Number.isSafeInteger(number) && number >= 0)

export const POSITIVE_WHOLE_NUMBER: Rule = numberRule(
  'a whole number from 1 up',
  (number) => Number.isSafeInteger(number) && number >= 1,
)

export const DIRECTORY: Rule = textRule('the path of a directory', (path) => path !== '' && !path.includes('\0'))

export const UNLOCK_KEYS: Rule = {
  expected: 'an unlock key or a pair of keys',
  test: (value) => {
    const keys = Array.isArray(value) ? Array.from(value) : [value]
    return (keys.length === 1 || keys.length === 2) && keys.every((key) => STRING_OR_BYTES.test(key))
  },
}

export const NOW: Rule = {
  expected: 'a number of milliseconds since 1970, or a function that returns one',
  test: (now) => typeof now === 'function' || Number.isFinite(now),
}

export const RANDOM: Rule = having('bytes', 'the port random of systemPorts')
export const DIGEST: Rule = having('sha256', 'the port digest of systemPorts')
export const VERIFIER: Rule = having('verify', 'the port verifier of systemPorts')
