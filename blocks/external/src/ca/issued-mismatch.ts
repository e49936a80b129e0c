import { IdentityError, type IdentityErrorCode } from '@leastwise/identity/errors.ts'

/** The error codes for a certificate that differs from the request. Each code names the field that differs. */
type MismatchCode = Extract<IdentityErrorCode, `ISSUED_${string}`>

/**
 * Creates the error for a certificate from an external CA that differs from the request. It is not retryable, because
 * another attempt would give the same result.
 */
export const mismatch = (code: MismatchCode, problem: string, options?: ErrorOptions): IdentityError =>
  new IdentityError(
    code,
    `certificate of the external CA ${problem}; correct its profile, or check which server answers at its URL`,
    options,
  )
