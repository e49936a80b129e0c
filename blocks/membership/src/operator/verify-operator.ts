import { DIGEST, optional, type Rules, readPureOptions, VERIFIER } from '@leastwise/base'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { CLIENT_AUTH } from '@leastwise/identity/certificate/extensions.ts'
import { CLUSTER_ID, ROOTS, TIME } from '@leastwise/identity/certificate/option-rules.ts'
import type { Validity } from '@leastwise/identity/certificate/validity.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { provenBy, verifyPathSync } from '@leastwise/identity/verifying/verify-path.ts'
import type { SyncVerifyPeerOptions } from '@leastwise/identity/verifying/verify-peer.ts'
import { type OperatorSubject, parseOperatorSubject } from './operator-identity.ts'

/** The identity of an operator (a person or a remote tool), read from a verified certificate. */
export interface OperatorIdentity extends OperatorSubject, Validity {
  /** The certificate's serial number in lower-case hexadecimal. */
  readonly serial: string
  /** The SHA-256 of the certificate in lower-case hex. It is present if the option `digest` was given. */
  readonly fingerprint?: string
}

/** Options of {@link verifyOperator}. */
export type VerifyOperatorOptions = Pick<SyncVerifyPeerOptions, 'roots' | 'now' | 'clusterId' | 'verifier' | 'digest'>

const OPERATOR_OPTIONS: Rules<VerifyOperatorOptions> = {
  roots: ROOTS,
  now: TIME,
  clusterId: CLUSTER_ID,
  verifier: VERIFIER,
  digest: optional(DIGEST),
}

/**
 * Verifies the certificate chain of an operator of the cluster, and returns the operator's identity. In addition to the
 * rules of {@link verifyPath}, the certificate must be only for TLS clients, have an operator's subject, and be signed
 * directly by a root. A node's certificate is refused here, and {@link verifyPeer} refuses an operator's certificate.
 *
 * @throws {@link IdentityError} with the codes of {@link verifyPath}, `PEER_SUBJECT_INVALID` if the subject is not an
 *   operator's, `PEER_WRONG_CLUSTER`.
 */
export function verifyOperator(chain: readonly Certificate[], options: VerifyOperatorOptions): OperatorIdentity {
  const { roots, now, clusterId, verifier, digest } = readPureOptions('verifyOperator', options, OPERATOR_OPTIONS)
  const { leaf } = verifyPathSync(chain, {
    roots,
    now,
    verifier,
    purposes: [CLIENT_AUTH],
    // A manager's intermediate must not be able to create operators. A cross-signed root with the same name as its
    // signer, as in Docker, does not count as an intermediate.
    maxIntermediates: 0,
    keyIdentifiers: 'optional',
  })
  const subject = parseOperatorSubject(leaf.subject)
  const { altNames, extKeyUsage, keyUsage } = leaf
  if (extKeyUsage?.length !== 1 || keyUsage?.length !== 1 || altNames.length > 0) {
    throw new IdentityError(
      'PEER_PROFILE_INVALID',
      'peer certificate has key usages beyond TLS client authentication; use a certificate that was issued to an operator',
    )
  }
  if (subject.clusterId !== clusterId) {
    throw new IdentityError(
      'PEER_WRONG_CLUSTER',
      'the operator belongs to another cluster; get an identity of this one',
    )
  }
  return { ...subject, ...provenBy(leaf, digest) }
}
