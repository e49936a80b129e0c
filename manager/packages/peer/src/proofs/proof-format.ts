import { createPrivateKey, createPublicKey, hash, randomUUID, sign, verify } from 'node:crypto'
import { ClusterError } from '@leastwise/contract'
import { type Certificate, parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { normalizeEncoding, type ProofTarget, toCanonicalQuery } from './proof-url.ts'

// A proof is a JWT as in RFC 9449, with the node's certificates in `x5c` and further claims for the query and
// the body. It is signed with ES256. There is no access token and no nonce. `manager/docs/contributing/formats/request-proof.md` specifies it.
//
// The signed bytes are base64url text that begins with `eyJ`. Nothing else that a node's key signs has that form: DER
// begins with 0x30, a TLS handshake has bytes that are not text, and our statements begin with their own label.

export const PROOF_HEADER = 'dpop'
const PROOF_JWT_TYPE = 'dpop+jwt'
/**
 * The only accepted signature algorithm, because nodes have P-256 keys. The algorithm is never taken from the proof.
 */
const PROOF_ALGORITHM = 'ES256'

/**
 * The size limit of a request proof. The proof must fit into one HTTP header line, which nginx limits to 8 KiB by
 * default.
 */
// Limit: characters of a proof. Beyond it: `PROOF_TOO_LARGE`.
const MAX_PROOF_CHARS = 8000
/** The longest chain in a proof: a leaf, two intermediates and the root. */
const MAX_PROOF_CHAIN_LENGTH = 4

const JWT_HEADER_PATTERN = /^eyJ[\w-]+\./
/** The claims and the signature. The four unused bits at the end must be zero, so a signature has only one encoding. */
const AFTER_JWT_HEADER_PATTERN = /^\.[\w-]+\.[\w-]{85}[AQgw]$/
const PROOF_ID_PATTERN = /^[\w-]{16,64}$/

/** The claims that a node signs for one request. */
export interface ProofClaims {
  /** The random id of the proof. */
  readonly jti: string
  /** The HTTP method of the request. */
  readonly htm: string
  /** The URL without its query. */
  readonly htu: string
  /** When the proof was made, in epoch seconds with a fraction, by the manager's clock. */
  readonly iat: number
  /** The SHA-256 of the query. A digest keeps the header small. */
  readonly qsh: string
  /** The SHA-256 of the canonical query. It is missing if there is no query. */
  readonly qph: string | undefined
  /** The SHA-256 of the body; missing if the proof is valid with any body. */
  readonly bsh: string | undefined
  /** When the proof was made, by the clocks of single verifiers. */
  readonly tks?: readonly TicketDate[] | undefined
}

/** A time ticket of a verifier, and the milliseconds from its arrival at the signer to the signing. */
export type TicketDate = readonly [ticket: string, sinceMs: number]

// Limit: time tickets in a proof. Beyond it: the oldest is dropped.
export const MAX_PROOF_TICKETS = 12

export const EMPTY_CONTENT_DIGEST = hash('sha256', '', 'base64url')

export const hashContent = (content: Uint8Array | string): string =>
  content.length === 0 ? EMPTY_CONTENT_DIGEST : hash('sha256', content, 'base64url')

const malformedProofError = (problem: string): ClusterError =>
  new ClusterError('PROOF_MALFORMED', `the proof ${problem}; send the header of http.headers once, and unchanged`)

function checkProofSize(proof: string): void {
  if (proof.length > MAX_PROOF_CHARS)
    throw new ClusterError('PROOF_TOO_LARGE', `the proof has over ${MAX_PROOF_CHARS} characters; use a shorter path`)
}

const scratch = Buffer.alloc(MAX_PROOF_CHARS)
/** Returns the bytes of a text that has passed `checkProofSize`. The next call overwrites them. */
const toScratchBytes = (text: string): Buffer => scratch.subarray(0, scratch.write(text, 'latin1'))

function toPublicJwk({ publicKey }: Certificate) {
  // The uncompressed point of a P-256 key is the last 65 bytes of its DER.
  const point = Buffer.from(publicKey.subarray(-65))
  return { kty: 'EC', crv: 'P-256', x: point.toString('base64url', 1, 33), y: point.toString('base64url', 33) }
}

/** The request that a proof is made for. */
export interface RequestToSign {
  readonly method: string
  readonly target: ProofTarget
  /** The result of {@link hashContent} for the body; undefined for a proof that is valid with any body. */
  readonly bodyDigest: string | undefined
  /** The time of signing, in epoch milliseconds. */
  readonly now: number
  readonly tickets?: readonly TicketDate[]
  /** The id of the proof. The default is a new one. */
  readonly id?: string
}

export type SignProof = (request: RequestToSign) => string

const encodePart = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url')

/** A JWT has a signature as two halves of 32 bytes, and not as DER. */
const JWT_SIGNATURE = { dsaEncoding: 'ieee-p1363' } as const
const JWT_SIGNATURE_BYTES = 64

/** Returns a function that makes proofs with one key and certificate. */
export function createProofSigner(identity: {
  readonly privateKey: Uint8Array
  readonly certificateChain: string
}): SignProof {
  const key = createPrivateKey({ key: Buffer.from(identity.privateKey), format: 'der', type: 'pkcs8' })
  const chain = parseCertificateChain(identity.certificateChain)
  const [leaf] = chain
  if (leaf?.keyType !== 'p256') throw malformedProofError('needs a P-256 key')
  const x5c = chain.map(({ der }) => Buffer.from(der).toString('base64'))
  const header = encodePart({ typ: PROOF_JWT_TYPE, alg: PROOF_ALGORITHM, jwk: toPublicJwk(leaf), x5c })
  return ({ method, target, bodyDigest, now, tickets = [], id = randomUUID() }) => {
    const claims: ProofClaims = {
      jti: id,
      htm: method,
      htu: target.resource,
      iat: Math.floor(now) / 1000,
      qsh: hashContent(normalizeEncoding(target.query)),
      qph: target.query === '' ? undefined : hashContent(toCanonicalQuery(target.query)),
      bsh: bodyDigest,
      tks: tickets.length === 0 ? undefined : tickets,
    }
    const signed = `${header}.${encodePart(claims)}`
    checkProofSize(signed)
    const signature = sign('sha256', toScratchBytes(signed), { key, ...JWT_SIGNATURE })
    const proof = `${signed}.${signature.toString('base64url')}`
    checkProofSize(proof)
    return proof
  }
}

/**
 * Checks the size of a proof and the form of all that follows its JWT header. Returns that header, which
 * `parseProofChain` checks. An HTTP header that was sent twice fails the check, because it contains a comma.
 */
export function readProofJwtHeader(proof: string): string {
  checkProofSize(proof)
  const dot = proof.indexOf('.')
  if (!AFTER_JWT_HEADER_PATTERN.test(proof.slice(dot))) throw malformedProofError('is not one signed JWT')
  return proof.slice(0, dot)
}

const UTF8 = new TextDecoder('utf-8', { fatal: true })

/** Decodes a part of a JWT that has only characters of base64url. It accepts only UTF-8 of a JSON object. */
function decodePart(part: string): Readonly<Record<string, unknown>> {
  let value: unknown
  try {
    value = JSON.parse(UTF8.decode(Buffer.from(part, 'base64url')))
  } catch {
    value = null
  }
  if (part.length % 4 === 1 || typeof value !== 'object' || value === null || Array.isArray(value))
    throw malformedProofError('is not JSON')
  return value as Readonly<Record<string, unknown>>
}

const isCertificateList = (value: unknown): value is readonly string[] =>
  Array.isArray(value) && value.length <= MAX_PROOF_CHAIN_LENGTH && value.every((one) => typeof one === 'string')

/**
 * Returns the certificate chain from the JWT header of a proof. The chain is not verified yet. A header with any further
 * field is refused, so `crit` and `b64` cannot change the meaning of a proof.
 */
export function parseProofChain(proof: string): readonly [Certificate, ...Certificate[]] {
  if (!JWT_HEADER_PATTERN.test(proof)) throw malformedProofError('is not one signed JWT')
  const { typ, alg, jwk, x5c, ...others } = decodePart(proof.slice(0, proof.indexOf('.')))
  if (typ !== PROOF_JWT_TYPE || alg !== PROOF_ALGORITHM || !isCertificateList(x5c) || Object.keys(others).length > 0)
    throw malformedProofError('has another type, algorithm or header')
  // The bytes are copied, so that a cached certificate does not keep Node's buffer pool in memory.
  const [leaf, ...issuers] = x5c.map((der) => parseCertificate(new Uint8Array(Buffer.from(der, 'base64'))))
  const isItsKey = ([name, value]: readonly [string, string]): boolean => Reflect.get(Object(jwk), name) === value
  if (leaf?.keyType !== 'p256' || !Object.entries(toPublicJwk(leaf)).every(isItsKey))
    throw malformedProofError('does not name the P-256 key of its certificate')
  return [leaf, ...issuers]
}

const isStringOrAbsent = (value: unknown): value is string | undefined =>
  value === undefined || typeof value === 'string'

const isTicketDate = (value: unknown): value is TicketDate =>
  Array.isArray(value) && typeof value[0] === 'string' && typeof value[1] === 'number'

function toClaims({ jti, htm, htu, iat, qsh, qph, bsh, tks }: Readonly<Record<string, unknown>>): ProofClaims {
  const hasId = typeof jti === 'string' && PROOF_ID_PATTERN.test(jti)
  const hasTarget = typeof htm === 'string' && typeof htu === 'string' && typeof qsh === 'string'
  if (!hasId || !hasTarget || typeof iat !== 'number' || !isStringOrAbsent(qph) || !isStringOrAbsent(bsh))
    throw malformedProofError('lacks a claim')
  const tickets = Array.isArray(tks) ? tks.slice(0, MAX_PROOF_TICKETS).filter(isTicketDate) : undefined
  return { jti, htm, htu, iat, qsh, qph, bsh, tks: tickets }
}

/** Verifies the signature of a proof that has passed `readProofJwtHeader`, and returns its claims. */
export type VerifyProof = (proof: string) => ProofClaims

/**
 * Returns a function that verifies the proofs of one certificate. It does not read the JWT header, so call it only for
 * proofs whose header has passed `parseProofChain`.
 *
 * Node.js checks the signature. `compactVerify` of `jose` would decode the certificates in the header for each proof,
 * and wait for the thread pool.
 */
export function createProofVerifier(leaf: Certificate): VerifyProof {
  const key = createPublicKey({ key: toPublicJwk(leaf), format: 'jwk' })
  return (proof) => {
    const dot = proof.lastIndexOf('.')
    const signature = Buffer.from(proof.slice(dot + 1), 'base64url')
    const signed = toScratchBytes(proof.slice(0, dot))
    if (signature.length !== JWT_SIGNATURE_BYTES || !verify('sha256', signed, { key, ...JWT_SIGNATURE }, signature))
      throw new ClusterError('PROOF_FORGED', 'the key of the certificate has not signed this proof; make a new proof')
    return toClaims(decodePart(proof.slice(proof.indexOf('.') + 1, dot)))
  }
}
