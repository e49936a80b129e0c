// TLS for a server whose clients are operators, who are people with certificates of their own kind.

import type { TLSSocket, TlsOptions } from 'node:tls'
import { NOW, type Rules, readNow, readPureOptions, STRING } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { ROOTS } from '@leastwise/identity/certificate/option-rules.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import { type OperatorIdentity, verifyOperator } from '@leastwise/membership/operator/verify-operator.ts'
import { serverContextOptions, type TlsIdentity } from '../options/tls-options.ts'
import { admitUntilEnd, certificateOf, type PeerTrust, presentedChain } from '../peers/peer-of.ts'

/** Options of {@link operatorOf}: the trusted roots, the cluster id and the current time. */
export type OperatorTrust = Pick<PeerTrust, 'roots' | 'clusterId' | 'now'>

const OPERATOR_TRUST_RULES: Rules<OperatorTrust> = { roots: ROOTS, clusterId: STRING, now: NOW }

/**
 * Returns the TLS options of a manager's server for operators. TLS refuses clients without a certificate from the
 * trusted roots. Call {@link operatorOf} to check that the certificate is an operator's. An operator's client uses
 * `clientContextOptions`.
 *
 * @throws {@link IdentityError} `PRIVATE_KEY_MALFORMED`, or `TLS_IDENTITY_INVALID` if TLS refuses the identity or the
 *   chain is for another key.
 */
export const operatorServerOptions = (identity: TlsIdentity): TlsOptions => ({
  ...serverContextOptions(identity),
  rejectUnauthorized: true,
})

/**
 * Verifies the operator at the other end of a TLS connection, and returns the operator's identity. The connection is
 * closed when the operator's certificate expires.
 *
 * @param socket - A connection with a completed handshake, on a server with {@link operatorServerOptions}.
 * @throws {@link IdentityError} with the codes of {@link verifyOperator} and {@link parseCertificate},
 *   `PEER_CHAIN_INVALID` without a certificate, `PEER_UNTRUSTED` if only TLS refuses the chain, `PEER_DISCONNECTED` if
 *   the connection has closed. Destroy the socket after an error.
 */
export function operatorOf(socket: TLSSocket, trust: OperatorTrust): OperatorIdentity {
  const options = readPureOptions('operatorOf', trust, OPERATOR_TRUST_RULES)
  const { roots, clusterId } = options
  const now = readNow(options)
  const certificate = certificateOf(socket)
  const chain = certificate === null ? [] : presentedChain(certificate)
  const operator = verifyOperator(chain, { roots, clusterId, now, verifier: systemVerifier, digest: systemDigest })
  admitUntilEnd(socket, operator.notAfter, now)
  return operator
}
