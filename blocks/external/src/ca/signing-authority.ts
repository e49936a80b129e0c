import { DIGEST, RANDOM, type Rules, readPureOptions, VERIFIER } from '@leastwise/base'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import type { Csr } from '@leastwise/identity/certificate/csr.ts'
import { MILLISECONDS, SIGNAL } from '@leastwise/identity/certificate/option-rules.ts'
import type { Authority } from '@leastwise/identity/issuing/authority.ts'
import type { Grant } from '@leastwise/identity/issuing/grant.ts'
import type { IssueOptions } from '@leastwise/identity/issuing/issue-node.ts'
import { issueCertificate } from '@leastwise/identity/issuing/issue-node.ts'

/** Options of one request to a {@link SigningAuthority}: the current time, and a signal that cancels the request. */
export interface SigningOptions {
  /** The current time in epoch milliseconds. */
  readonly now: number
  readonly signal: AbortSignal
}

const SIGNING_OPTIONS: Rules<SigningOptions> = { now: MILLISECONDS, signal: SIGNAL }

export const readSigningOptions = (call: string, options: SigningOptions): SigningOptions =>
  readPureOptions(call, options, SIGNING_OPTIONS)

/**
 * Issues node certificates, with a local key or through an external CA. The caller does not need to know which.
 *
 * If the signal aborts, `issue` rejects with its reason. Like {@link issueCertificate}, it can reject with
 * `CSR_SIGNATURE_INVALID`, `LIFETIME_TOO_SHORT` or `LIFETIME_EXCEEDS_ISSUER`. An external authority has further codes.
 */
export interface SigningAuthority {
  /** The intermediates that a node presents after its own certificate, starting with its issuer. */
  readonly intermediates: readonly Certificate[]
  /** Issues a node's certificate. The CSR supplies only the public key, and the grant supplies everything else. */
  readonly issue: (csr: Csr, grant: Grant, options: SigningOptions) => Promise<Certificate>
}

/** Options of {@link localAuthority}. */
export type LocalAuthorityOptions = Omit<IssueOptions, 'now'>

/** Returns a {@link SigningAuthority} that signs with the key of a local {@link Authority}. */
export function localAuthority(authority: Authority, options: LocalAuthorityOptions): SigningAuthority {
  const rules = { random: RANDOM, digest: DIGEST, verifier: VERIFIER }
  const { random, digest, verifier } = readPureOptions('localAuthority', options, rules)
  return {
    intermediates: [...authority.intermediates],
    issue: async (csr, grant, signing) => {
      const { now, signal } = readSigningOptions('authority.issue', signing)
      signal.throwIfAborted()
      return await issueCertificate(authority, csr, grant, { now, random, digest, verifier })
    },
  }
}
