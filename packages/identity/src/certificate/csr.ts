// Creates, parses and verifies the certificate signing request (CSR) with which a node joins or renews. A request
// comes from an untrusted machine. Only its public key is used, and its signature proves that the sender has the
// private key.

import { checkArgument, checkShape, DERIVED_PEM, equalBytes, isArrayBuffer, isVerified } from '@leastwise/base'
import {
  ascend,
  type DerReader,
  descend,
  fault,
  finish,
  openDer,
  peekTag,
  type Refusal,
  skipAny,
  skipContent,
  skipList,
} from '../der/reader.ts'
import { explicit, IA5_STRING, PRINTABLE_STRING, SEQUENCE, SET, UTF8_STRING } from '../der/tags.ts'
import { readSmallInteger, skipBitString, skipOid } from '../der/values.ts'
import { encodeElement, encodeSequence, encodeSigned, encodeUnsigned } from '../der/writer.ts'
import { IdentityError } from '../errors.ts'
import type { NodeKeyType, SignatureAlgorithm } from '../key-types.ts'
import type { SignatureVerifier, Signer } from '../ports.ts'
import {
  canSign,
  encodeSignatureAlgorithm,
  type PublicKeyPlace,
  readSignatureAlgorithm,
  signatureAlgorithmOf,
  skipPublicKey,
} from './algorithms.ts'
import { type DerText, readDocument } from './document.ts'
import { checkFields, derIn } from './given-object.ts'
import { skipText } from './names/name.ts'
import { SIGNER } from './option-rules.ts'
import { formatPem } from './pem.ts'
import { isX509Input, parseGiven, type X509Input } from './pem-file.ts'
import { webVerifier } from './web-verifier.ts'

declare const csr: unique symbol

/**
 * A parsed certificate signing request (CSR, RFC 2986), as {@link parseCsr} and {@link createCsr} return it. It has a
 * public key, and a signature that proves possession of the private key. The subject and the extensions of the request
 * are checked for valid structure, and otherwise ignored.
 */
export interface Csr {
  readonly [csr]: true
  readonly der: Uint8Array<ArrayBuffer>
  /** The canonical PEM form. */
  readonly pem: string
  /** The public key as DER SubjectPublicKeyInfo. */
  readonly publicKey: Uint8Array<ArrayBuffer>
  /** The raw key inside `publicKey`, from which the subject key identifier is computed. */
  readonly keyBits: Uint8Array<ArrayBuffer>
  readonly keyType: NodeKeyType
  readonly signatureAlgorithm: SignatureAlgorithm
  /** The DER CertificationRequestInfo, which is the part that the signature covers. */
  readonly tbs: Uint8Array<ArrayBuffer>
  readonly signature: Uint8Array<ArrayBuffer>
}

// A node's CSR has version 0, an empty subject and no attributes, because the issuer chooses all names and extensions.
const VERSION = /* @__PURE__ */ encodeUnsigned(/* @__PURE__ */ Uint8Array.of(0))
const NO_SUBJECT = /* @__PURE__ */ encodeSequence()
const NO_ATTRIBUTES = /* @__PURE__ */ encodeElement(/* @__PURE__ */ explicit(0))

/**
 * Creates a node's certificate signing request, which contains the signer's public key and is signed with its private
 * key. The subject is empty, as in the requests of Docker's nodes.
 *
 * @throws {@link IdentityError} `CSR_KEY_UNSUPPORTED` if nodes cannot use the signer's key type.
 * @see RFC 2986 section 4
 *
 * @example
 * ```ts
 * import { createCsr } from 'leastwise/identity'
 * import { createNodeKey } from 'leastwise/identity/node'
 *
 * const key = createNodeKey() // stays on this machine
 * const { pem } = await createCsr(key) // goes to the CA
 * assert.match(pem, /^-----BEGIN CERTIFICATE REQUEST-----/)
 * ```
 */
export async function createCsr(signer: Signer): Promise<Csr> {
  checkArgument('createCsr', 'signer', signer, SIGNER)
  return await signCsr(signer, NO_SUBJECT)
}

/** Creates a request with this subject in DER. */
export async function signCsr(signer: Signer, subject: Uint8Array): Promise<Csr> {
  const tbs = encodeSequence(VERSION, subject, signer.publicKey, NO_ATTRIBUTES)
  const signature = await signer.sign(tbs)
  return readCsr(encodeSigned(tbs, encodeSignatureAlgorithm(signatureAlgorithmOf(signer.keyType)), signature))
}

/** The verifier that has accepted each CSR. So one that was verified for admission is not verified again for signing. */
const acceptingVerifiers = new WeakMap<Csr, SignatureVerifier>()

/**
 * Verifies the signature of a CSR, which proves that its creator has the private key.
 *
 * @param verifier - The default uses Web Crypto.
 * @throws {@link IdentityError} `CSR_SIGNATURE_INVALID` if the CSR is not signed by its own key.
 * @see RFC 2986 section 3
 *
 * @example
 * ```ts
 * import { createCsr, parseCsr, verifyCsr } from 'leastwise/identity'
 * import { createNodeKey, systemVerifier } from 'leastwise/identity/node'
 *
 * const { der } = await createCsr(createNodeKey('ed25519'))
 * await verifyCsr(parseCsr(der), systemVerifier)
 *
 * const forged = der.with(-8, der.at(-8)! ^ 1) // one bit of the signature differs
 * await assert.rejects(verifyCsr(parseCsr(forged), systemVerifier), { code: 'CSR_SIGNATURE_INVALID' })
 * ```
 */
export async function verifyCsr(csr: Csr | X509Input, verifier: SignatureVerifier = webVerifier): Promise<void> {
  const request = toCsr(csr)
  if (acceptingVerifiers.get(request) === verifier) return
  checkShape('verifier', verifier, 'verify', 'systemVerifier or webVerifier')
  const { signatureAlgorithm, tbs, signature } = request
  const answer =
    verifier.verifyOnce === undefined
      ? verifier.verify(request, signatureAlgorithm, tbs, signature)
      : verifier.verifyOnce(request, signatureAlgorithm, tbs, signature)
  const isSigned = typeof answer === 'boolean' ? answer : isVerified(await answer)
  if (!isSigned) {
    throw new IdentityError(
      'CSR_SIGNATURE_INVALID',
      'certificate request is not signed by the key that it carries; sign it with that key',
    )
  }
  acceptingVerifiers.set(request, verifier)
}

/** A CSR with an elliptic-curve key has about 200 bytes. The rest is room for the extensions that some tools request. */
// Limit: certificate request in DER. Beyond it: `CSR_TOO_LARGE`.
export const MAX_CSR_BYTES: number = 8 * 1024

export const CSR_DOCUMENT: DerText = {
  label: 'CERTIFICATE REQUEST',
  maxBytes: MAX_CSR_BYTES,
  tooLarge: 'CSR_TOO_LARGE',
  refusal: { code: 'CSR_MALFORMED', document: 'certificate request' },
}

/** The strict parser. `certificate/parse-files.ts` has the public one, and explains both. */
export function parseCsr(input: string | Uint8Array): Csr {
  return readCsr(readDocument(input, CSR_DOCUMENT))
}

function readCsr(der: Uint8Array<ArrayBuffer>, mayBeRsa = false): Csr {
  const reader = openDer(der, CSR_DOCUMENT.refusal)
  const afterRequest = descend(reader, SEQUENCE)
  const tbsAt = reader.at
  const afterInfo = descend(reader, SEQUENCE)
  if (readSmallInteger(reader) !== 0) throw fault(reader, 'has a version other than 1')
  if (peekTag(reader) !== SEQUENCE) throw fault(reader, 'has no subject field')
  skipSubject(reader)
  const { keyType, start, bitsAt, end } = skipPublicKey(reader, 'CSR_KEY_UNSUPPORTED')
  // RFC 2986 requires the attributes field, but some tools omit it if it is empty.
  if (reader.at < reader.end) {
    if (peekTag(reader) !== explicit(0)) throw fault(reader, 'has another element where its attributes belong')
    skipAttributes(reader)
  }
  ascend(reader, afterInfo)
  const tbs = der.subarray(tbsAt, reader.at)
  const signatureAlgorithm = readSignatureAlgorithm(reader, 'CSR_KEY_UNSUPPORTED')
  const signature = der.subarray(skipBitString(reader), reader.at)
  ascend(reader, afterRequest)
  finish(reader)
  if ((keyType === 'rsa' && !mayBeRsa) || keyType === 'p521') {
    throw new IdentityError(
      'CSR_KEY_UNSUPPORTED',
      `certificate request has an unsupported key type; make a P-256, P-384 or Ed25519 key${keyType === 'rsa' ? ', or let openCa({ rsa: true }) sign this RSA request' : ''}`,
    )
  }
  if (!canSign(keyType, signatureAlgorithm)) {
    throw new IdentityError(
      'CSR_KEY_UNSUPPORTED',
      'certificate request has a signature algorithm that does not match its key type; sign it with its own key',
    )
  }
  const place = { keyType: keyType as NodeKeyType, start, bitsAt, end }
  return new ReadCsr(der, place, signatureAlgorithm, tbs, signature) as unknown as Csr
}

/** The subject is never used, so it may have any attributes with text values, also several in one set. */
function skipSubject(reader: DerReader): void {
  const outer = descend(reader, SEQUENCE)
  while (reader.at < reader.end) skipList(reader, SET, skipSubjectAttribute)
  ascend(reader, outer)
}

// node-forge writes any text as a PrintableString, such as an e-mail address. The numbers are NumericString,
// TeletexString, UniversalString and BMPString, which some tools still write.
const UNCHECKED_STRINGS: readonly number[] = [PRINTABLE_STRING, 0x12, 0x14, 0x1c, 0x1e]

function skipSubjectAttribute(reader: DerReader): void {
  const outer = descend(reader, SEQUENCE)
  skipOid(reader)
  const tag = peekTag(reader)
  if (tag === UTF8_STRING || tag === IA5_STRING) skipText(reader, tag)
  else if (UNCHECKED_STRINGS.includes(tag)) skipContent(reader, tag)
  else throw fault(reader, 'has a name that is not a string')
  ascend(reader, outer)
}

/** Each attribute needs a type and at least one value. The values, such as requested extensions, are never used. */
function skipAttributes(reader: DerReader): void {
  const afterAll = descend(reader, explicit(0))
  while (reader.at < reader.end) {
    const afterAttribute = descend(reader, SEQUENCE)
    skipOid(reader)
    skipList(reader, SET, skipAny)
    ascend(reader, afterAttribute)
  }
  ascend(reader, afterAll)
}

/**
 * This is a class because creating an object literal with a getter takes as long as parsing the CSR. A bundler keeps
 * each class that has a computed key, so a pure call makes it.
 */
const ReadCsr = /* @__PURE__ */ (() =>
  class implements Omit<Csr, typeof csr> {
    readonly der: Uint8Array<ArrayBuffer>
    readonly publicKey: Uint8Array<ArrayBuffer>
    readonly keyBits: Uint8Array<ArrayBuffer>
    readonly keyType: NodeKeyType
    readonly signatureAlgorithm: SignatureAlgorithm
    readonly tbs: Uint8Array<ArrayBuffer>
    readonly signature: Uint8Array<ArrayBuffer>
    readonly #isParsed = true

    /** Unlike `instanceof`, this is false for a copy that has kept the prototype. */
    static has(value: unknown): boolean {
      return typeof value === 'object' && value !== null && #isParsed in value
    }

    constructor(
      der: Uint8Array<ArrayBuffer>,
      { keyType, start, bitsAt, end }: PublicKeyPlace & { readonly keyType: NodeKeyType },
      signatureAlgorithm: SignatureAlgorithm,
      tbs: Uint8Array<ArrayBuffer>,
      signature: Uint8Array<ArrayBuffer>,
    ) {
      this.der = der
      this.publicKey = der.subarray(start, end)
      this.keyBits = der.subarray(bitsAt, end)
      this.keyType = keyType
      this.signatureAlgorithm = signatureAlgorithm
      this.tbs = tbs
      this.signature = signature
    }

    get pem(): string {
      return formatPem('CERTIFICATE REQUEST', this.der)
    }

    /** It is null for an object that only inherits from a request, because that can replace `pem`. */
    get [DERIVED_PEM](): object | null {
      return ReadCsr.has(this) ? this : null
    }
  })()

/** Returns a request of this parser unchanged. Any other object is parsed again, as `given-object.ts` explains. */
export function toCsr(givenCsr: Csr | X509Input): Csr {
  if (ReadCsr.has(givenCsr)) return givenCsr as Csr
  if (isX509Input(givenCsr)) return agreeingCsr(givenCsr, parseGiven('certificate request', parseCsr, givenCsr))
  const der = derIn('csr', givenCsr, 'PEM, DER, or a result of parseCsr or createCsr')
  // A CA with `rsa: true` gives such objects to an application's `SigningAuthority`, which may pass them to a pure
  // function.
  const mayBeRsa = (givenCsr.keyType as string) === 'rsa'
  const parsed = readCsr(readDocument(der, CSR_DOCUMENT), mayBeRsa)
  return agreeingCsr(givenCsr, parsed)
}

const FORGED: Refusal = { code: 'CSR_SIGNATURE_INVALID', document: 'certificate request' }

/** Returns `parsed`, which was read from the bytes of `givenCsr`, unless a field of `givenCsr` contradicts it. */
export function agreeingCsr(givenCsr: Csr | X509Input, parsed: Csr): Csr {
  if (typeof givenCsr === 'string' || ReadCsr.has(givenCsr)) return parsed
  checkFields(givenCsr, parsed, FORGED, fieldsToSkip(givenCsr, parsed))
  return parsed
}

/** A request of `@peculiar/x509` has these fields in forms of its own. */
const LIBRARY_FIELDS = ['publicKey', 'signatureAlgorithm', 'tbs', 'signature']

function fieldsToSkip(givenCsr: Csr | X509Input, parsed: Csr): readonly string[] {
  // `parsed` was read from this field.
  if (!isX509Input(givenCsr)) return ['der']
  const isOfLibrary = isLibraryKey((givenCsr as Partial<Csr>).publicKey, parsed.publicKey)
  return isOfLibrary ? LIBRARY_FIELDS : []
}

/**
 * Whether this is a key object of `@peculiar/x509`. One with a method is the application's own, because a message
 * cannot carry a method. A copy without methods must have the bytes of the parsed key, and no field that could hold
 * another key.
 */
function isLibraryKey(givenKey: unknown, parsedKey: Uint8Array): boolean {
  const key = Object(givenKey) as { readonly export?: unknown; readonly rawData: ArrayBuffer }
  if (typeof key.export === 'function') return true
  if (!isArrayBuffer(key.rawData)) return false
  for (const name in key) if (!['algorithm', 'rawData', 'tag'].includes(name)) return false
  return equalBytes(new Uint8Array(key.rawData), parsedKey)
}
