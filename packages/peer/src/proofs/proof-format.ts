import { createPrivateKey, createPublicKey, hash, randomUUID, verify } from 'node:crypto'
import { ClusterError } from '@leastwise/contract'
import { type Certificate, encodeEcdsaSignature, parseCertificate, parseCertificateChain } from '@leastwise/identity'
import { normalizeEncoding, type ProofTarget, toCanonicalQuery } from './proof-url.ts'

// A proof is a JWT as in RFC 9449, with the node's certificates in `x5c` and further claims for the query and
// the body. It is signed with ES256. There is no access token and no nonce. `docs/formats/request-proof.md` specifies it.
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
// Limit (Proofs of requests): characters of a proof | $ | `PROOF_TOO_LARGE`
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
  /** The SHA-256 of the canonical query. Release 0.3 neither sends nor reads it. */
  readonly qph: string | undefined
  /** The SHA-256 of the body; missing if the proof is valid with any body. */
  readonly bsh: string | undefined
  /** When the proof was made, by the clocks of single verifiers. Releases before 0.5 neither send nor read it. */
  readonly tks?: readonly TicketDate[] | undefined
}

/** A time ticket of a verifier, and the milliseconds from its arrival at the signer to the signing. */
export type TicketDate = readonly [ticket: string, sinceMs: number]

// Limit (Proofs of requests): time tickets in a proof | $ | the oldest is dropped
export const MAX_PROOF_TICKETS = 12

export const EMPTY_CONTENT_DIGEST = hash('sha256', '', 'base64url')

export const hashContent = (content: Uint8Array | string): string =>
  content.length === 0 ? EMPTY_CONTENT_DIGEST : hash('sha256', content, 'base64url')

const importJose = async () => await import('jose')
let joseImport: ReturnType<typeof importJose> | null = null
/** The promise is cached, because each `import()` would resolve the module name again. */
const loadJose = async () => await (joseImport ??= importJose())

const malformedProofError = (problem: string): ClusterError =>
  new ClusterError('PROOF_MALFORMED', `the proof ${problem}; send the header of http.headers once, and unchanged`)

function checkProofSize(proof: string): void {
  if (proof.length > MAX_PROOF_CHARS)
    throw new ClusterError('PROOF_TOO_LARGE', `the proof has over ${MAX_PROOF_CHARS} characters; use a shorter path`)
}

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

export type SignProof = (request: RequestToSign) => Promise<string>

/** Returns a function that makes proofs with one key and certificate. */
export async function createProofSigner(identity: {
  readonly privateKey: Uint8Array
  readonly certificateChain: string
}): Promise<SignProof> {
  const { CompactSign } = await loadJose()
  const key = createPrivateKey({ key: Buffer.from(identity.privateKey), format: 'der', type: 'pkcs8' })
  const chain = parseCertificateChain(identity.certificateChain)
  const [leaf] = chain
  if (leaf?.keyType !== 'p256') throw malformedProofError('needs a P-256 key')
  const x5c = chain.map(({ der }) => Buffer.from(der).toString('base64'))
  const header = { typ: PROOF_JWT_TYPE, alg: PROOF_ALGORITHM, jwk: toPublicJwk(leaf), x5c }
  return async ({ method, target, bodyDigest, now, tickets = [], id = randomUUID() }) => {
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
    // The bytes are copied because `jose` requires a `Uint8Array` of its own JavaScript realm. Under Jest, the encoders
    // of Node.js return arrays of another realm.
    const proof = await new CompactSign(new Uint8Array(Buffer.from(JSON.stringify(claims))))
      .setProtectedHeader(header)
      .sign(key)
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

/** Runs a decoder of `jose`. It accepts only base64url of UTF-8 of a JSON object. */
function decodeWith(decode: (proof: string) => object, proof: string): Readonly<Record<string, unknown>> {
  try {
    return decode(proof) as Readonly<Record<string, unknown>>
  } catch {
    throw malformedProofError('is not JSON')
  }
}

const isCertificateList = (value: unknown): value is readonly string[] =>
  Array.isArray(value) && value.length <= MAX_PROOF_CHAIN_LENGTH && value.every((one) => typeof one === 'string')

/**
 * Returns the certificate chain from the JWT header of a proof. The chain is not verified yet. A header with any further
 * field is refused, so `crit` and `b64` cannot change the meaning of a proof.
 */
export async function parseProofChain(proof: string): Promise<readonly [Certificate, ...Certificate[]]> {
  if (!JWT_HEADER_PATTERN.test(proof)) throw malformedProofError('is not one signed JWT')
  const { typ, alg, jwk, x5c, ...others } = decodeWith((await loadJose()).decodeProtectedHeader, proof)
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
export async function createProofVerifier(leaf: Certificate): Promise<VerifyProof> {
  const { decodeJwt } = await loadJose()
  const key = createPublicKey({ key: toPublicJwk(leaf), format: 'jwk' })
  return (proof) => {
    const dot = proof.lastIndexOf('.')
    // The signature is passed as DER. With the option `dsaEncoding`, the check takes almost twice as long on Node.js 24.
    const signature = encodeEcdsaSignature(Buffer.from(proof.slice(dot + 1), 'base64url'))
    if (signature === null || !verify('sha256', Buffer.from(proof.slice(0, dot), 'latin1'), key, signature))
      throw new ClusterError('PROOF_FORGED', 'the key of the certificate has not signed this proof; make a new proof')
    return toClaims(decodeWith(decodeJwt, proof))
  }
}
