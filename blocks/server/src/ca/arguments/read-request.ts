// Parses a certificate request for the CA. The strict parser of `identity` sees it first. Only an RSA request reaches a
// library, and only if the application has allowed RSA. The caller verifies the signature.
//
// A node's certificate gets no host names, so the CA warns an application whose request has asked for some.

import { webcrypto } from 'node:crypto'
import { checkArgument } from '@leastwise/base'
import { agreeingCsr, CSR_DOCUMENT, type Csr, parseCsr } from '@leastwise/identity/certificate/csr.ts'
import { readDocument } from '@leastwise/identity/certificate/document.ts'
import { X509_INPUT } from '@leastwise/identity/certificate/option-rules.ts'
import { isX509Input } from '@leastwise/identity/certificate/pem-file.ts'
import { type DerReader, enter, openDer, peekTag, readContent, skipAny } from '@leastwise/identity/der/reader.ts'
import { BOOLEAN, implicit, OCTET_STRING, SEQUENCE } from '@leastwise/identity/der/tags.ts'
import { encodeOid } from '@leastwise/identity/der/writer.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { readPem, type X509Input } from '@leastwise/protocol/given-files.ts'

/** The bytes with which the identifier of each RSA key and RSA signature begins (RFC 8017 appendix C). */
const PKCS1 = Buffer.from(encodeOid('1.2.840.113549.1.1').subarray(2))

/** The DER of the object identifiers 2.5.4.3 and 2.5.29.17. */
const COMMON_NAME = /* @__PURE__ */ Buffer.of(0x06, 0x03, 0x55, 0x04, 0x03)
const SUBJECT_ALT_NAME = /* @__PURE__ */ Buffer.of(0x06, 0x03, 0x55, 0x1d, 0x11)
const DNS_NAME = /* @__PURE__ */ implicit(2)
const IP_ADDRESS = /* @__PURE__ */ implicit(7)

/** A request that was made from a certificate of the CA has these names. */
const NODE_NAME = /^(?:swarm-(?:ca|manager|worker)$|[0-9a-z]{25}(?:\.|$))/
/** Tools need some common name, so a single word counts only as a subject alternative name. */
const HOST_NAME = /^(?:localhost|[\w*-]+(?:\.[\w-]+)+)$/

const readText = (reader: DerReader): string => Buffer.from(readContent(reader, peekTag(reader))).toString('latin1')

/** Reads the extension after its identifier: an optional flag `critical`, and then the list of names. */
function hasAlternativeHost(extension: DerReader): boolean {
  if (peekTag(extension) === BOOLEAN) skipAny(extension)
  const names = enter(enter(extension, OCTET_STRING), SEQUENCE)
  // `peekTag` returns -1 at the end of the list.
  for (let tag = peekTag(names); tag !== -1; tag = peekTag(names)) {
    const name = readText(names)
    if (tag === IP_ADDRESS || (tag === DNS_NAME && !NODE_NAME.test(name))) return true
  }
  return false
}

/** Whether a request asks for a host name or an IP address. This decides only a warning, so it never throws. */
function hasHostName({ tbs }: Csr): boolean {
  /** Applies `test` to the DER that follows this identifier. A byte search is exact enough for a warning. */
  const testValueOf = (oid: Buffer, test: (reader: DerReader) => boolean): boolean => {
    const at = Buffer.from(tbs).indexOf(oid)
    try {
      return at >= 0 && test(openDer(tbs.subarray(at + oid.length), CSR_DOCUMENT.refusal))
    } catch {
      return false
    }
  }
  return (
    testValueOf(SUBJECT_ALT_NAME, hasAlternativeHost) ||
    testValueOf(COMMON_NAME, (name) => HOST_NAME.test(readText(name)))
  )
}

interface RequestOptions {
  readonly rsa?: boolean | undefined
}

/** Each CA warns of host names only once. Its object of options stands for the CA in this set. */
const warnedOptions = new WeakSet<RequestOptions>()

/**
 * The requests that this file has parsed. `serveHttps` checks a request before `ca.sign` does. If both get the same
 * object, its signature is verified only once.
 */
const parsedRequests = new WeakSet<object>()

/**
 * Reads a request that the application has granted. It warns of the first request with host names, which the CA drops.
 */
export async function readRequest(input: X509Input | Csr, options: RequestOptions): Promise<Csr> {
  const csr = await parseRequest(input, options)
  if (!warnedOptions.has(options) && hasHostName(csr)) {
    warnedOptions.add(options)
    process.emitWarning(
      'ca.sign drops the host names and IP addresses of a certificate request, because its certificates name nodes; curl and browsers refuse such a server, so connect with identity.clientOptions, or get a certificate for the host from ca.signHost',
      { code: 'LEASTWISE_HOST_NAMES_DROPPED' },
    )
  }
  return csr
}

/**
 * Parses the certificate request that an application passes to `ca.sign` or `ca.renew`.
 *
 * @param options - With `rsa`, a request may have an RSA key. Only such a request loads `@peculiar/x509`.
 * @throws {@link IdentityError} `CSR_MALFORMED`, `CSR_TOO_LARGE`, `CSR_KEY_UNSUPPORTED`, and for an RSA request
 *   `CSR_SIGNATURE_INVALID`.
 * @throws TypeError if `csr` has a wrong type.
 */
export async function parseRequest(csr: X509Input | Csr, { rsa }: RequestOptions): Promise<Csr> {
  return await parseRequestWith(csr, rsa === true ? loadAndReadRsa : null)
}

const loadAndReadRsa = async (der: Uint8Array<ArrayBuffer>): Promise<Csr> =>
  await (await import('@leastwise/identity/x509/rsa-request.ts')).readRsaRequest(der, webcrypto)

/** Returns the bytes of a parsed request, and any other input unchanged. */
export const requestIn = (csr: X509Input | Csr): X509Input =>
  isX509Input(csr) ? csr : ((Reflect.get(Object(csr) as object, 'der') ?? csr) as X509Input)

/** Like {@link parseRequest}. A caller that passes null keeps `@peculiar/x509` out of the application's bundle. */
export async function parseRequestWith(csr: X509Input | Csr, readRsa: typeof loadAndReadRsa | null): Promise<Csr> {
  if (parsedRequests.has(csr as Csr)) return csr as Csr
  const input = requestIn(csr)
  // The error describes the whole object, and not its field `der`.
  checkArgument('ca.sign', 'csr', isX509Input(input) ? input : csr, X509_INPUT)
  const pem = readPem('certificate request', input, 'csr')
  try {
    // If the application has passed a parsed request, `agreeingCsr` refuses one whose fields contradict its bytes.
    const request = agreeingCsr(csr, parseCsr(pem))
    parsedRequests.add(request)
    return request
  } catch (error) {
    // The strict parser refuses an RSA key as unsupported, so such a request goes on to the library. The library
    // accepts BER and trailing bytes. So it gets no request that the strict parser has found malformed.
    if (!(error instanceof IdentityError && error.code === 'CSR_KEY_UNSUPPORTED')) throw error
    const der = readDocument(pem, CSR_DOCUMENT)
    if (!Buffer.from(der).includes(PKCS1)) throw error
    if (readRsa !== null) return agreeingCsr(csr, await readRsa(der))
    throw new IdentityError(
      'CSR_KEY_UNSUPPORTED',
      'certificate request uses RSA; open the CA with rsa: true, or make a P-256, P-384 or Ed25519 key',
    )
  }
}
