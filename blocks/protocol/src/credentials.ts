// A machine's request for a certificate, in a join or a renewal. The machine does not trust the response: it uses a
// certificate only if that is for its own key, leads to its trusted roots, and is valid now.

import {
  awaitUnlessAborted,
  type Clock,
  checkArgument,
  createDeadline,
  equalBytes,
  type JoinedSignal,
  timeoutError,
} from '@leastwise/base'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { type NodeSubject, parseNodeSubject } from '@leastwise/identity/certificate/names/node-identity.ts'
import type { Zone } from '@leastwise/identity/certificate/names/zone.ts'
import { X509_INPUT } from '@leastwise/identity/certificate/option-rules.ts'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import type { Validity } from '@leastwise/identity/certificate/validity.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import { verifyPeerSync } from '@leastwise/identity/verifying/verify-peer.ts'
import type { PendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { secureContextOptions, type TlsIdentity } from '@leastwise/mtls/tls/options/tls-options.ts'
import { certifiedZone } from './certified-zone.ts'
import { readPem } from './given-files.ts'
import type { IdentityRequestOptions, RequestCertificate } from './request-types.ts'

/**
 * A node's private key, certificate chain and trust bundle, with the identity and the validity period of the
 * certificate.
 */
export interface Credentials extends TlsIdentity, NodeSubject, Validity {
  readonly serial: string
  readonly zone?: Zone
}

/** How long a download of the trust bundle, a join or a renewal may take. */
export const REQUEST_TIMEOUT_MS = 60_000

/** Limits the time of one such request. Its timeout has the code of each other outage. */
export function createRequestDeadline(signal: AbortSignal | undefined, clock: Pick<Clock, 'sleep'>): JoinedSignal {
  const message = `the operation timed out after ${REQUEST_TIMEOUT_MS / 1000} seconds; check the server and the network`
  return createDeadline(signal, REQUEST_TIMEOUT_MS, clock, () => timeoutError('MANAGER_UNREACHABLE', message))
}

export function leafOf([leaf]: readonly Certificate[]): Certificate {
  if (leaf === undefined) throw new TypeError('a parsed chain is never empty')
  return leaf
}

export function credentialsOf({ privateKey, certificateChain, trustBundle }: TlsIdentity): Credentials {
  const leaf = leafOf(parseCertificateChain(certificateChain))
  const { subject, serial, notBefore, notAfter } = leaf
  const names = { ...parseNodeSubject(subject), ...certifiedZone(leaf) }
  return { privateKey, certificateChain, trustBundle, ...names, serial, notBefore, notAfter }
}

/** Options of {@link requestCredentials}. */
export interface CertificateRequest extends IdentityRequestOptions {
  /** The name of the option that holds `send`, for error messages. */
  readonly name: 'join' | 'renew'
  readonly send: RequestCertificate
  readonly trustBundle: string
  readonly now: () => number
}

/** Requests a certificate for a key. The answer must be for that key, lead to the trust bundle, and be valid now. */
export async function requestCredentials(key: PendingKey, request: CertificateRequest): Promise<Credentials> {
  const { name, send, trustBundle, agent, signal } = request
  const csr = Buffer.from(key.csr).toString()
  const answer = await awaitUnlessAborted(Promise.resolve(send(csr, { agent, signal })), signal)
  // The compiler does not check this result.
  const nameInErrors = `the result of ${name}`
  checkArgument('openIdentity', nameInErrors, answer, X509_INPUT)
  const certificateChain = readPem('certificate', answer, nameInErrors)
  const chain = parseCertificateChain(certificateChain)
  if (!equalBytes(leafOf(chain).publicKey, key.publicKey))
    throw new IdentityError('ISSUED_KEY_MISMATCH', `${name} returned a certificate for another key; sign the given csr`)
  const credentials = credentialsOf({ privateKey: key.privateKey, certificateChain, trustBundle })
  const { roots } = parseTrustBundle(trustBundle)
  verifyPeerSync(chain, { roots, clusterId: credentials.clusterId, now: request.now(), verifier: systemVerifier })
  // The verification may have skipped a certificate of the chain that TLS cannot load. With that chain in its file, the
  // identity would never open. This call throws for such a chain, and its result is not needed.
  if (chain.length > 1) secureContextOptions(credentials)
  return credentials
}
