// Signs the certificate of a node. The node's request supplies only a public key, and must prove that it has the
// private key. The id, the role, the zone and the lifetime come from the issuer's grant, so a node cannot choose them.

import {
  checkNoInheritedZone,
  DIGEST,
  type Now,
  optional,
  RANDOM,
  type Rules,
  readField,
  readNow,
  readPureOptions,
  VERIFIER,
} from '@leastwise/base'
import type { Certificate } from '../certificate/certificate.ts'
import { type Csr, toCsr, verifyCsr } from '../certificate/csr.ts'
import { spiffePathOf } from '../certificate/names/spiffe-id.ts'
import { ISSUING_TIME } from '../certificate/option-rules.ts'
import type { X509Input } from '../certificate/pem-file.ts'
import type { Validity } from '../certificate/validity.ts'
import { encodeSigned } from '../der/writer.ts'
import { inWords } from '../duration.ts'
import { IdentityError } from '../errors.ts'
import type { Digest, RandomSource, SignatureVerifier } from '../ports.ts'
import { type Authority, compiledOf } from './authority.ts'
import { allowShortLifetime, askedValidity, checkGrant, type Grant } from './grant.ts'
import { encodeLeaf } from './leaf-template.ts'
import { drawSerial, readIssued } from './new-certificate.ts'

/** The time, randomness and cryptographic functions that are needed to issue a certificate. */
export interface IssueOptions {
  /** The source of the random serial number. */
  readonly random: RandomSource
  /** The current time in epoch milliseconds. */
  readonly now: number
  readonly verifier: SignatureVerifier
  readonly digest: Digest
}

/** A {@link Grant} with plain strings, which the call validates. It may have further fields, which are ignored. */
export interface GrantInput extends Omit<Grant, 'clusterId' | 'nodeId' | 'zone'> {
  readonly clusterId: string
  readonly nodeId: string
  readonly zone?: string | undefined
}

/**
 * Issues a node's certificate in the format of Docker Swarm. The CSR supplies only the public key. The subject, the
 * names, the key usages, the lifetime and the serial number come from the grant and the authority.
 *
 * A lifetime beyond the issuer's expiry is refused, not shortened. {@link longestLifetimeMs} returns the longest
 * possible lifetime.
 *
 * @returns The signed certificate. Its times are rounded down to whole seconds.
 * @throws {@link IdentityError} `CSR_SIGNATURE_INVALID` if the CSR is not signed by its own key, `LIFETIME_TOO_SHORT`
 *   below 1 hour, `LIFETIME_EXCEEDS_ISSUER` if the certificate would expire after its issuer, `GRANT_OUTSIDE_ISSUER` if
 *   the issuer's name constraints forbid the granted names.
 * @throws RangeError if a duration or a time is invalid.
 * @see RFC 5280 section 4.1
 *
 * @example
 * ```ts
 * import { createCsr, DEFAULT_LIFETIME_MS, issueCertificate, openAuthority, selfSignedRoot } from 'leastwise/identity'
 * import { parseClusterId, parseNodeId } from 'leastwise/identity'
 * import { createNodeKey, systemPorts as options } from 'leastwise/identity/node'
 *
 * const rootKey = createNodeKey()
 * const root = await selfSignedRoot(rootKey, options)
 * const authority = await openAuthority({ certificate: root, signer: rootKey }, options)
 *
 * const csr = await createCsr(createNodeKey()) // The joining machine sends its `pem`, and keeps the private key.
 * const clusterId = parseClusterId('vfgkpn7tce3c9wfgy2q6c6l99')
 * const nodeId = parseNodeId('zzgzrbtkkntr2qw5vkdr57omt')
 * const grant = { clusterId, nodeId, role: 'worker', lifetimeMs: DEFAULT_LIFETIME_MS } as const
 * const certificate = await issueCertificate(authority, csr, grant, options)
 * assert.deepEqual(certificate.dnsNames, ['swarm-worker', nodeId])
 * ```
 */
export async function issueCertificate(
  authority: Authority,
  csr: Csr | X509Input,
  grant: GrantInput,
  options: Omit<IssueOptions, 'now'> & { readonly now: Now },
): Promise<Certificate> {
  // `openAuthority` has prepared the DER that all certificates of this authority share. `leafOf` returns a template.
  const { algorithmDer, leafOf } = compiledOf(authority)
  const granted = readGrant(grant)
  const { now, random, digest, verifier } = readIssueOptions('issueCertificate', options)
  const { notBefore, notAfter } = withinIssuer(askedValidity(granted, now), authority, now)

  // The request's own signature proves that the node has the private key.
  const request = toCsr(csr)
  await verifyCsr(request, verifier)

  // The template has the role, the cluster and the zone. Only the key comes from the request.
  const { nodeId, spiffeId } = granted
  const { publicKey, keyType, keyBits } = request
  const serial = drawSerial(random)
  const keyHash = digest.sha256(keyBits)
  const template = leafOf(granted, spiffeId)
  const toBeSigned = encodeLeaf(template, { serial, notBefore, notAfter, nodeId, publicKey, keyType, keyHash })

  // A signer may answer at once, or with a promise, as an HSM does.
  const signing = authority.signer.sign(toBeSigned)
  const signature = signing instanceof Uint8Array ? signing : await signing

  // The template's tail has the extensions, which end the signed bytes. `readIssued` parses the new certificate, and
  // checks that it has exactly this key and these extensions.
  const extensions = toBeSigned.subarray(-template.tail.length)
  return readIssued(encodeSigned(toBeSigned, algorithmDer, signature), publicKey, extensions)
}

/** Copies the known fields once, so the caller cannot change them after the check. A general copy would be slower. */
function readGrant(given: GrantInput): Grant {
  checkNoInheritedZone()
  const { nodeId, role, clusterId, zone, lifetimeMs, backdateMs, [allowShortLifetime]: isShort } = given
  const spiffeId = readField(given, 'spiffeId')
  const grant = {
    nodeId,
    role,
    clusterId,
    zone,
    spiffeId,
    lifetimeMs,
    backdateMs,
    [allowShortLifetime]: isShort,
  } as Grant
  checkGrant(grant)
  if (spiffeId !== undefined && spiffePathOf(spiffeId) === '')
    throw new TypeError('spiffeId must name a workload, not a trust domain')
  return grant
}

type GivenIssueOptions = Omit<IssueOptions, 'now'> & { readonly now: Now }

const ISSUE_OPTIONS: Rules<GivenIssueOptions> = {
  random: RANDOM,
  digest: DIGEST,
  now: ISSUING_TIME,
  // A caller in JavaScript may omit it. `verifyCsr` then uses Web Crypto.
  verifier: optional(VERIFIER),
}

/** Reads the clock once, so that all checks of a call see the same time. */
export function readIssueOptions(call: string, given: GivenIssueOptions): IssueOptions {
  const options = readPureOptions(call, given, ISSUE_OPTIONS)
  const { random, digest, verifier } = options
  return { now: readNow(options), random, digest, verifier }
}

/** Returns the period unchanged, unless it ends after the authority's certificate. */
export function withinIssuer(validity: Validity, authority: Authority, now: number): Validity {
  if (validity.notAfter <= authority.certificate.notAfter) return validity
  throw new IdentityError(
    'LIFETIME_EXCEEDS_ISSUER',
    `certificate would outlive its issuer, which expires in ${inWords(longestLifetimeMs(authority, now))}; request a shorter lifetime, or renew the CA certificate`,
  )
}

/** Returns the longest lifetime in milliseconds that an authority can grant at `now`, or 0 if it has expired. */
export const longestLifetimeMs = (authority: Authority, now: number): number =>
  Math.max(0, authority.certificate.notAfter - now)
