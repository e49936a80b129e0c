// Finds certificates, requests and keys in the untidy files of an operator, and converts them to canonical PEM. If a
// file has none, the error says what it has instead.

import { decodeText, encodeBase64, hasUtf16Pem, isArrayBuffer, isBytes, STRING_OR_BYTES } from '@leastwise/base'
import { INTEGER, OBJECT_IDENTIFIER, OCTET_STRING, SEQUENCE } from '../der/tags.ts'
import { IdentityError, type IdentityErrorCode } from '../errors.ts'

/** The kind of content that {@link pemInFile} extracts from a file. */
export type PemFileKind = 'certificate' | 'certificate request' | 'private key' | 'root certificate'

interface Kind {
  readonly labels: RegExp
  /** The label that the strict parsers require. A key keeps its own, which identifies its format. */
  readonly label: string | null
  readonly code: IdentityErrorCode
  readonly tooLarge: IdentityErrorCode
}

const CERTIFICATE = { labels: /^(?:X509 )?CERTIFICATE$/, label: 'CERTIFICATE' } as const
const REQUEST = { labels: /^(?:NEW )?CERTIFICATE REQUEST$/, label: 'CERTIFICATE REQUEST' } as const
const KEY = { labels: /^(?:(?:EC|RSA|ENCRYPTED) )?PRIVATE KEY$/, label: null } as const
const KINDS: Readonly<Record<PemFileKind, Kind>> = {
  certificate: { ...CERTIFICATE, code: 'CERTIFICATE_MALFORMED', tooLarge: 'CERTIFICATE_TOO_LARGE' },
  'root certificate': { ...CERTIFICATE, code: 'TRUST_BUNDLE_MALFORMED', tooLarge: 'TRUST_BUNDLE_TOO_LARGE' },
  'certificate request': { ...REQUEST, code: 'CSR_MALFORMED', tooLarge: 'CSR_TOO_LARGE' },
  'private key': { ...KEY, code: 'PRIVATE_KEY_MALFORMED', tooLarge: 'PRIVATE_KEY_MALFORMED' },
}

/** A bundle of all public roots has less than 1 MiB. */
const MAX_PEM_FILE_BYTES = 16 * 1024 * 1024

/** Refuses a file above the limit, before any work on it. */
function checkPemFileSize(kind: PemFileKind, file: string | Uint8Array, name: string, maxBytes: number): void {
  if (file.length > maxBytes)
    throw new IdentityError(KINDS[kind].tooLarge, `${name} is larger than ${maxBytes} bytes; pass only the ${kind}`)
}

interface Block {
  readonly label: string
  readonly body: string
}

const BOUNDARY = '-----'
const BEGIN = /^BEGIN ([A-Z0-9 ]{1,40})$/
/** `-----BEGIN` in base64. */
const PEM_IN_BASE64 = /^\s*LS0tLS1CRUdJTi/
const PKCS12_VERSION = 3
/** The beginning of PKCS #7 in base64, with a length of two bytes, or with the indefinite length of BER. */
const PKCS7_IN_BASE64 = /^\s*(?:MII.{3}YJKoZIhvcNAQcC|MIAGCSqGSIb3DQEHA)/
const IS_PKCS7 = 'is a PKCS #7 file; convert it to PEM with openssl pkcs7 -print_certs -in FILE -out NEW'
const PATH = /^.{1,255}\.(?:cer|crt|csr|der|key|pem)$/i
const DAMAGED = 'is cut off or damaged; copy it again'

const format = (label: string, base64: string): string =>
  `${BOUNDARY}BEGIN ${label}${BOUNDARY}\n${base64.replaceAll(/.{1,64}/g, '$&\n')}${BOUNDARY}END ${label}${BOUNDARY}\n`

/**
 * Returns the file as text. A file that went through JSON or a variable may have its line ends escaped as `\n` or `\r`.
 * Text from a web page may have no-break spaces, which are decoded as U+FFFD if the file is in Latin-1.
 */
const textOf = (file: string | Uint8Array): string =>
  decodeText(file)
    .replaceAll(/[\u00a0\ufffd]/g, ' ')
    .replaceAll(/\\[rn]/g, '\n')

function blocksIn(text: string): readonly Block[] {
  const parts = text.split(BOUNDARY)
  return parts.flatMap((part, at) => {
    const label = BEGIN.exec(part)?.[1]
    return label === undefined || parts[at + 2] !== `END ${label}` ? [] : [{ label, body: parts[at + 1] ?? '' }]
  })
}

/** Whether a file begins as a SEQUENCE of at least 128 bytes. No text in UTF-8 begins so. */
export const isLongDer = (file: string | Uint8Array): boolean =>
  typeof file === 'string'
    ? /^0[\x80-\x84\ufffd]/.test(file)
    : file[0] === SEQUENCE && (Number(file[1]) & 0xc0) === 0x80

/** Returns the content of a DER file's outer SEQUENCE. Returns no bytes if the file does not begin with a SEQUENCE. */
function derBeginning(file: string | Uint8Array): Uint8Array {
  if (typeof file === 'string' || file[0] !== SEQUENCE) return new Uint8Array()
  const length = file[1] ?? 0
  return file.subarray(length < 0x80 ? 2 : 2 + (length & 0x7f))
}

/** Guesses the label from the first bytes of the content. Returns `null` if the file is not of the wanted kind. */
function labelOfDer({ label }: Kind, [tag, , version, next]: Uint8Array): string | null {
  if (label !== null) return tag === SEQUENCE ? label : null
  if (tag !== INTEGER || version === PKCS12_VERSION) return null
  if (next === SEQUENCE) return 'PRIVATE KEY'
  return next === INTEGER ? 'RSA PRIVATE KEY' : next === OCTET_STRING ? 'EC PRIVATE KEY' : null
}

/** PKCS #7 has no key and no request, so its conversion helps only if certificates are wanted. */
const wantsCertificates = (kind: PemFileKind): boolean => KINDS[kind].label === CERTIFICATE.label

/** The label does not tell, because the CA of Windows labels PKCS #7 as a certificate. */
const areAllPkcs7 = (blocks: readonly Block[]): boolean =>
  blocks.length > 0 && blocks.every(({ body }) => PKCS7_IN_BASE64.test(body))

function problemOf(kind: PemFileKind, text: string, blocks: readonly Block[], [tag, , version]: Uint8Array): string {
  if (tag === OBJECT_IDENTIFIER && wantsCertificates(kind)) return `${IS_PKCS7} -inform der`
  if (blocks.length > 0) {
    const others = [...new Set(blocks.map(({ label }) => label.toLowerCase()))]
    return `holds no ${kind}, but this: ${others.join(', ')}; name the file that does`
  }
  if (text.trim() === '') return 'is empty; name another one'
  if (text.includes(`${BOUNDARY}BEGIN `)) return DAMAGED
  if (PATH.test(text)) return 'is a path; give the content of that file'
  if (PEM_IN_BASE64.test(text)) return 'has an extra layer of base64; decode it with base64 -d'
  if (tag === INTEGER && version === PKCS12_VERSION)
    return 'is a PKCS #12 file; convert it to PEM with openssl pkcs12 -nodes -in FILE -out NEW'
  return `holds no ${kind} in PEM or DER; name the file that does; PEM must be UTF-8`
}

/**
 * Extracts all certificates, requests or keys of one kind from a file, and returns them in canonical PEM. The file may
 * be DER, or PEM in UTF-8 with any line ends and surrounding text. Duplicates are removed, and the order is
 * kept. {@link parseCertificateChain}, {@link parseTrustBundle} and {@link parseCsr} accept the result.
 *
 * Use it for files from an operator. Do not use it for data from peers, which must already be canonical.
 *
 * @param name - The name of the file in error messages.
 * @throws {@link IdentityError} `CERTIFICATE_MALFORMED`, `TRUST_BUNDLE_MALFORMED`, `CSR_MALFORMED` or
 *   `PRIVATE_KEY_MALFORMED` if the file has no such content, or if a key has a passphrase. The message names the kind
 *   of content that was found, and quotes none of it. A file above 16 MiB gives the `…_TOO_LARGE` code of its kind.
 */
export function pemInFile(kind: PemFileKind, file: string | Uint8Array, name = 'the file'): string {
  const { labels, label: strict, code } = KINDS[kind]
  checkPemFileSize(kind, file, name, MAX_PEM_FILE_BYTES)
  const text = textOf(file)
  if (!isLongDer(file) && hasUtf16Pem(text)) throw new IdentityError(code, `${name} is not UTF-8; save it as UTF-8`)
  // An extension of a DER certificate can contain the PEM of another one.
  const blocks = isLongDer(file) ? [] : blocksIn(text)
  if (wantsCertificates(kind) && areAllPkcs7(blocks)) throw new IdentityError(code, `${name} ${IS_PKCS7}`)
  const found = new Set<string>()
  for (const { label, body } of blocks) {
    if (!labels.test(label)) continue
    if (label.startsWith('ENCRYPTED') || body.includes('ENCRYPTED'))
      throw new IdentityError(
        code,
        `${name} holds a key with a passphrase; decrypt it with openssl pkey -in FILE -out NEW`,
      )
    found.add(format(strict ?? label, body.replaceAll(/\s/g, '')))
  }
  if (found.size > 0) return [...found].join('')
  if (typeof file === 'string' && isLongDer(file))
    throw new IdentityError(code, `${name} is DER that was read as text; give its bytes`)
  const beginning = derBeginning(file)
  const label = blocks.length > 0 ? null : labelOfDer(KINDS[kind], beginning)
  if (label === null || typeof file === 'string')
    throw new IdentityError(code, `${name} ${problemOf(kind, text, blocks, beginning)}`)
  return format(label, encodeBase64(file))
}

/** `docker trust` and Notary write headers such as `role: NAME` into a block, which OpenSSL does not read. */
const withoutHeaders = (body: string): string =>
  body
    .split(/[\r\n]/)
    .filter((line) => !line.includes(':'))
    .join('')

/** Returns the first block with such a label in canonical PEM, or null. Use it before a parser that is not ours. */
export function firstPemBlock(labels: RegExp, file: string): string | null {
  const block = blocksIn(textOf(file)).find(({ label }) => labels.test(label))
  return block === undefined ? null : format(block.label, withoutHeaders(block.body).replaceAll(/\s/g, ''))
}

/**
 * A certificate or a certificate request: PEM, DER, or an `X509Certificate` or `Pkcs10CertificateRequest` of
 * `@peculiar/x509`.
 */
export type X509Input = string | Uint8Array | { readonly rawData: ArrayBuffer }

export const isX509Input = (value: unknown): value is X509Input =>
  STRING_OR_BYTES.test(value) ||
  // `verifyTrustBundle` hashes the items of an array, so its `rawData` must not count.
  (!Array.isArray(value) && isArrayBuffer(Reflect.get(Object(value) as object, 'rawData')))

export const fileOf = (given: X509Input): string | Uint8Array =>
  typeof given === 'string' || isBytes(given) ? given : new Uint8Array(given.rawData)

/** No accepted file comes near this size, also with text around the PEM blocks. */
const MAX_FILE_BYTES = 256 * 1024

/** {@link pemInFile} for an argument of a call, with a lower limit. */
export function readPem(kind: PemFileKind, given: X509Input, name: string): string {
  const file = fileOf(given)
  checkPemFileSize(kind, file, name, MAX_FILE_BYTES)
  return pemInFile(kind, file, name)
}

/**
 * Returns why {@link readPem} would leave out a block that counts, or `null`. A caller may hand the same text to TLS,
 * which reads such a block. Only a trust bundle must have no key or other block beside its certificates.
 */
function whySkipped(kind: PemFileKind, text: string, pem: string): string | null {
  const blocks = blocksIn(text)
  if (text.split(/-----(?:BEGIN|END)/).length > 2 * blocks.length + 1) return DAMAGED
  const isBundle = kind === 'root certificate'
  const other = blocks.find(({ label }) =>
    isBundle ? !CERTIFICATE.labels.test(label) : label === 'TRUSTED CERTIFICATE',
  )
  if (other !== undefined) return `also holds this: ${other.label.toLowerCase()}; remove that block`
  return isBundle && blocks.length > blocksIn(pem).length ? 'has a certificate twice; remove the copy' : null
}

/** Like {@link readPem}, but returns `null` if it would leave out a block that counts. */
export function readWholePem(kind: PemFileKind, file: string | Uint8Array): string | null {
  const pem = readPem(kind, file, 'the input')
  return isLongDer(file) || whySkipped(kind, textOf(file), pem) === null ? pem : null
}

/** Parses what {@link readPem} accepts. Canonical input costs only the first attempt. */
export function parseGiven<Parsed>(
  kind: PemFileKind,
  strict: (file: string | Uint8Array) => Parsed,
  given: X509Input | ArrayBuffer,
): Parsed {
  const input = !isX509Input(given) && isArrayBuffer(given) ? { rawData: given } : given
  if (!isX509Input(input)) return strict(given as string)
  const file = fileOf(input)
  try {
    return strict(file)
  } catch (error) {
    if (file.length > MAX_FILE_BYTES) throw error
    const text = isLongDer(file) ? '' : textOf(file)
    const isTooLarge = error instanceof IdentityError && error.code === KINDS[kind].tooLarge
    if (isTooLarge && !text.includes(BOUNDARY) && !hasUtf16Pem(text)) throw error
    const pem = readPem(kind, file, 'the input')
    const problem = whySkipped(kind, text, pem)
    if (problem !== null) throw isTooLarge ? error : new IdentityError(KINDS[kind].code, `the input ${problem}`)
    if (kind !== 'root certificate' || text.includes(BOUNDARY)) return strict(pem)
    try {
      return strict(pem)
    } catch (cause) {
      // Programs expect the code of the bundle for a file without PEM, and not that of a certificate.
      throw new IdentityError(KINDS[kind].code, (cause as Error).message)
    }
  }
}
