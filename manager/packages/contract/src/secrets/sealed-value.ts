import { isBytes } from '@leastwise/base'
import type { OperationField } from '../calls/operation.ts'

/** The mark of a request that changes a sealed secret. */
export interface SealedChange {
  readonly isSealed?: boolean
}

export const SEALED_CHANGE_FIELD = {
  isSealed: { kind: 'boolean', optional: true, isSetByMethod: true },
} as const satisfies Record<string, OperationField>

const AGE_HEADER = 'age-encryption.org/v1\n'

/**
 * Converts the result of `publisher.seal` to the fields of a request. Any other value is refused before it is sent,
 * because it may be the plain value.
 *
 * @throws TypeError
 */
export function toSealedFields(
  method: string,
  sealed: unknown,
): { readonly value: Uint8Array; readonly isSealed: true } {
  if (isBytes(sealed) && String.fromCharCode(...sealed.subarray(0, AGE_HEADER.length)) === AGE_HEADER)
    return { value: sealed, isSealed: true }
  throw new TypeError(`${method}: sealed is not a sealed value; give the bytes that publisher.seal has returned`)
}

/** Whether an argument is an object with the member `sealed`. JavaScript callers can pass any value. */
export const hasSealedMember = (given: unknown): given is { readonly sealed: unknown } =>
  typeof given === 'object' && given !== null && 'sealed' in given
