import { isError } from '../realms.ts'

/** The error class of a package. Shared code takes it as an argument, so that each package throws its own errors. */
export type ErrorClass<Code extends string> = new (code: Code, message: string, options?: ErrorOptions) => Error

/** Linux's number for a used-up disk quota. Node has no name for it. */
const QUOTA_ERRNO = -122

/** Returns the `code` of any error that has one, including errors of the operating system. */
export function errorCodeOf(error: unknown): string | null {
  if (!isError(error)) return null
  if ('errno' in error && error.errno === QUOTA_ERRNO) return 'EDQUOT'
  return 'code' in error && typeof error.code === 'string' ? error.code : null
}

/** Returns the thrown value if it is an `Error`, and a generic error otherwise. */
export const asError = (thrown: unknown): Error =>
  isError(thrown) ? thrown : new Error('a value that is not an Error was thrown')

/**
 * Makes `instanceof` of an error class accept the errors of other copies of that class. The agent and the manager
 * contain their own copies. A subclass keeps the normal check.
 */
export function recognizeCopiesOf(errorClass: { readonly prototype: Error }, name: string): void {
  const mark = Symbol.for(`leastwise.${name}`)
  Object.defineProperty(errorClass.prototype, mark, { value: true })
  Object.defineProperty(errorClass, Symbol.hasInstance, {
    value(this: object, value: unknown): boolean {
      return this === errorClass ? mark in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value)
    },
  })
}

/**
 * Whether an application's call of its server has failed because the calling node is evicted. The server's code may be
 * the `code` of the error, its whole message, or the `details` of gRPC.
 */
export function saysEvicted(error: unknown): boolean {
  const { name, code, message, details } = Object(error) as Readonly<Record<string, unknown>>
  // The node's own client throws `PEER_EVICTED` if the server is evicted or demoted.
  if (name === 'IdentityError') return code === 'NODE_EVICTED'
  return [code, message, details].some((text) => typeof text === 'string' && /^(NODE|PEER)_EVICTED\s*$/.test(text))
}
