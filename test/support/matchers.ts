import { chai, expect } from 'vitest'

interface Coded {
  readonly code: string
}

const hasCode = (value: unknown): value is Coded =>
  typeof value === 'object' && value !== null && 'code' in value && typeof value.code === 'string'

const codeOf = (value: unknown): string =>
  hasCode(value) ? value.code : `no code (${String(value instanceof Error ? (value.stack ?? value.message) : value)})`

expect.extend({
  /** `expect(() => f()).toThrowCode('X')`, or `await expect(promise).rejects.toThrowCode('X')`. */
  toThrowCode(received: unknown, code: string) {
    let seen = 'nothing was thrown'
    if (typeof received === 'function') {
      try {
        ;(received as () => unknown)()
      } catch (error) {
        seen = codeOf(error)
      }
    } else {
      seen = codeOf(received)
    }
    return { pass: seen === code, message: () => `expected code ${code}, saw ${seen}` }
  },
})

/** Bytes that are the same are equal without a look at each of them by itself; of others `expect` says where they differ. */
const sameBytes = (one: unknown, other: unknown): true | undefined =>
  one instanceof Uint8Array &&
  other instanceof Uint8Array &&
  one.constructor === other.constructor &&
  Buffer.compare(one, other) === 0
    ? true
    : undefined

interface SecretLike {
  readonly wiped: boolean
  readonly equals: (other: SecretLike) => boolean
}

const isSecret = (value: unknown): value is SecretLike =>
  typeof value === 'object' && value !== null && 'expose' in value && 'wiped' in value && 'equals' in value

/** Any two `Secret`s differ for `toEqual`. Our tests compare whole states, so this compares the secrets by their bytes. */
function sameSecrets(one: unknown, other: unknown): boolean | undefined {
  if (!isSecret(one) || !isSecret(other)) return undefined
  return one.wiped || other.wiped ? one.wiped === other.wiped : one.equals(other)
}

// Files that share a process share `expect`, too.
const shared = globalThis as { areBytesCompared?: true }
if (shared.areBytesCompared === undefined) {
  shared.areBytesCompared = true
  expect.addEqualityTesters([sameBytes, sameSecrets])
}

// It would tell of misspelt matchers, which the compiler does.
chai.config.useProxy = false

declare module 'vitest' {
  interface Matchers<R, T> {
    toThrowCode: (code: string) => R
  }
}
