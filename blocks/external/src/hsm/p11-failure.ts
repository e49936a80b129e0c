// Classifies the error numbers of PKCS #11, the standard interface of an HSM, and turns them into our errors.

import { isError } from '@leastwise/base'
import { IdentityError, type IdentityErrorCode } from '@leastwise/identity/errors.ts'

// Return values of PKCS #11 (version 2.40, section 5.1), grouped by how this package handles them.
/** The slot is invalid, the device was removed, or the token (the container of keys) is absent or not recognized. */
const TOKEN_GONE: readonly number[] = [0x03, 0x32, 0xe0, 0xe1]
/** The device has failed, a handle or the session is invalid, the login has ended, or the library was finalized. */
const SESSION_GONE: readonly number[] = [0x30, 0x60, 0x82, 0xb0, 0xb3, 0x101, 0x190]
/** The PIN is wrong, invalid, of a wrong length, expired, locked, or was never set. */
const PIN_REFUSED: readonly number[] = [0xa0, 0xa1, 0xa2, 0xa3, 0xa4, 0x102]
/** This user or another one is logged in already. */
const LOGGED_IN: readonly number[] = [0x100, 0x104]
const ALREADY_INITIALIZED = 0x191

/** Returns the PKCS #11 return value (`CKR_…`) of an error from the addon, or 0 if the error has none. */
export function returnValueOf(error: unknown): number {
  if (!isError(error) || !error.message.startsWith('CKR_')) return 0
  const { code } = error as { readonly code?: unknown }
  return typeof code === 'number' ? code : 0
}

export const isTokenGone = (error: unknown): boolean => TOKEN_GONE.includes(returnValueOf(error))

/** Whether the error means that the session, the login or the token was lost, so that a new session may succeed. */
export const isSessionGone = (error: unknown): boolean =>
  isTokenGone(error) || SESSION_GONE.includes(returnValueOf(error))

export const isPinRefused = (error: unknown): boolean => PIN_REFUSED.includes(returnValueOf(error))

export const isLoggedIn = (error: unknown): boolean => LOGGED_IN.includes(returnValueOf(error))

export const isInitialized = (error: unknown): boolean => returnValueOf(error) === ALREADY_INITIALIZED

/** Returns the name of a return value (`CKR_…`) for an error message. The name reveals none of the caller's data. */
const nameOf = (error: unknown): string =>
  isError(error) && /^CKR_[A-Z0-9_]{1,60}$/u.test(error.message) ? ` (${error.message})` : ''

export const hsmError = (
  code: IdentityErrorCode,
  message: string,
  options: { readonly retryable?: boolean } = {},
): IdentityError => new IdentityError(code, message, options)

/**
 * Converts an error of the token into an {@link IdentityError}. The result has no `cause`, because the errors of a
 * vendor's library could contain anything.
 */
export function tokenFailure(error: unknown): IdentityError {
  if (error instanceof IdentityError) return error
  if (isTokenGone(error)) {
    return hsmError('HSM_TOKEN_ABSENT', `the HSM token does not answer${nameOf(error)}; insert or restore it`, {
      retryable: true,
    })
  }
  return hsmError('HSM_FAILED', `the HSM token failed${nameOf(error)}; its own log says why`, {
    retryable: isSessionGone(error),
  })
}
