// The format of a node's key file, which is one line of JSON. Only the private key is encrypted, but a change of any
// other field makes the decryption fail.
//
// A random file key encrypts the private key, and a wrapper encrypts that file key. "Sealed" means encrypted, and
// "clear" means not encrypted. A companion is named data that the caller saves together with the key.

import { Buffer } from 'node:buffer'
import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto'
import { CONVERTED_OR_DAMAGED, checkBytes, checkString } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { RandomSource } from '@leastwise/identity/ports.ts'
import { type KeyFileContent, MAX_COMPANIONS, MAX_KEY_FILE_BYTES } from './key-file-content.ts'

// The next table has the rules that hold for the whole file.

// Specification: rules of a key file
// - encoding: It is one line of JSON without spaces, as `JSON.stringify` writes it, and one LF. Text is LF and the
//   printable characters of ASCII.
// - associated data: The associated data is the same line without its last two members: the JSON text that ends after
//   `companion` with `}`, without the LF.
// - file key: With `"wrapper":"clear"` the file key stands in the file as it is. An unlock key wraps it [as it wraps a
//   data key](log-format.md#key-wrappers), in 72 bytes.

// The next table lists the members of the JSON, which has exactly this order, no spaces, and a final LF. The encryption
// authenticates all members, so none can be changed or taken from another save.

// Specification: key file
// - `format`: `"leastwise-key-file"`
// - `version`: `1`
// - `wrapper`: id of the key that wraps, 1 to 128 printable characters without spaces; `"clear"` when the file opens
//   without a key
// - `fileKey`: 32 random bytes, new at each save, wrapped by that key; base64
// - `certificateChain`: PEM, leaf first; `null` while the node waits for its first certificate
// - `trustBundle`: PEM, exactly as received
// - `companion`: object of texts in base64, names sorted, at most 16. A name has 1 to 64 of `a-z0-9-`, a letter first.
//   They are authenticated here and not encrypted: their owner has wrapped them
// - `nonce`: 12 bytes; base64
// - `sealedKey`: AES-256-GCM of the private key (PKCS #8 DER) under the file key, the 16 bytes of the tag last; base64

const FORMAT = 'leastwise-key-file'
const VERSION = 1
const CIPHER = 'aes-256-gcm'
const NONCE_BYTES = 12
const TAG_BYTES = 16

/** The length of the random key that encrypts the private key in a key file. Each save uses a new one. */
export const FILE_KEY_BYTES = 32

const COMPANION_NAME = /^[a-z][a-z0-9-]{0,63}$/u
const PRINTABLE = /^[\n\u0020-\u007e]*$/u
const WRAPPER_ID = /^[\u0021-\u007e]{1,128}$/u

/** The parsed fields of a key file. The private key is still encrypted. */
export interface SealedKeyFile {
  readonly wrapperId: string
  readonly wrappedFileKey: Uint8Array<ArrayBuffer>
  readonly certificateChain: string | null
  readonly trustBundle: string
  readonly companion: Readonly<Record<string, Uint8Array<ArrayBuffer>>>
  readonly nonce: Uint8Array<ArrayBuffer>
  readonly sealedKey: Uint8Array<ArrayBuffer>
}

type Header = Omit<SealedKeyFile, 'nonce' | 'sealedKey'>

const toBase64 = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64')

const copyOf = (bytes: Uint8Array): Uint8Array<ArrayBuffer> => Uint8Array.from(bytes)

function headerOf(file: Header): Record<string, unknown> {
  const names = Object.keys(file.companion).sort()
  return {
    format: FORMAT,
    version: VERSION,
    wrapper: file.wrapperId,
    fileKey: toBase64(file.wrappedFileKey),
    certificateChain: file.certificateChain,
    trustBundle: file.trustBundle,
    companion: Object.fromEntries(names.map((name) => [name, toBase64(file.companion[name] ?? new Uint8Array())])),
  }
}

const associatedData = (file: Header): Buffer => Buffer.from(JSON.stringify(headerOf(file)), 'utf8')

/** Encodes a key file as one line of JSON. */
export function encodeKeyFile(file: SealedKeyFile): Uint8Array<ArrayBuffer> {
  const members = { ...headerOf(file), nonce: toBase64(file.nonce), sealedKey: toBase64(file.sealedKey) }
  return copyOf(Buffer.from(`${JSON.stringify(members)}\n`, 'utf8'))
}

const malformed = (): IdentityError =>
  new IdentityError(
    'KEY_FILE_MALFORMED',
    `the key file is not in its format, or is damaged; ${CONVERTED_OR_DAMAGED}; a worker can also get a new identity with a join token, after you delete the file`,
  )

function bytesOf(value: unknown): Uint8Array<ArrayBuffer> {
  if (typeof value !== 'string') throw malformed()
  return copyOf(Buffer.from(value, 'base64'))
}

function parsed(text: string): Record<string, unknown> {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch {
    // The parser's error is dropped, because its message quotes the file.
    throw malformed()
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw malformed()
  return value as Record<string, unknown>
}

function companionOf(value: unknown): Readonly<Record<string, Uint8Array<ArrayBuffer>>> {
  if (typeof value !== 'object' || value === null) throw malformed()
  const entries = Object.entries(value)
  if (entries.length > MAX_COMPANIONS || !entries.every(([name]) => COMPANION_NAME.test(name))) throw malformed()
  return Object.fromEntries(entries.map(([name, text]) => [name, bytesOf(text)]))
}

/**
 * Parses a key file without decrypting it. Only the canonical form is accepted, so encoding the result gives the same
 * bytes.
 *
 * @throws {@link IdentityError} `KEY_FILE_UNSUPPORTED_VERSION` for a later version, `KEY_FILE_MALFORMED` for anything
 *   else.
 */
export function decodeKeyFile(bytes: Uint8Array): SealedKeyFile {
  const members = parsed(Buffer.from(bytes).toString('utf8'))
  if (members['format'] === FORMAT && typeof members['version'] === 'number' && members['version'] > VERSION) {
    throw new IdentityError('KEY_FILE_UNSUPPORTED_VERSION', 'the key file was written by a later release; use that one')
  }
  const { wrapper, certificateChain, trustBundle } = members as {
    wrapper?: unknown
    certificateChain?: unknown
    trustBundle?: unknown
  }
  if (typeof wrapper !== 'string' || !WRAPPER_ID.test(wrapper)) throw malformed()
  if (typeof trustBundle !== 'string' || !(certificateChain === null || typeof certificateChain === 'string'))
    throw malformed()
  const file: SealedKeyFile = {
    wrapperId: wrapper,
    wrappedFileKey: bytesOf(members['fileKey']),
    certificateChain,
    trustBundle,
    companion: companionOf(members['companion']),
    nonce: bytesOf(members['nonce']),
    sealedKey: bytesOf(members['sealedKey']),
  }
  const fits = file.nonce.length === NONCE_BYTES && file.sealedKey.length > TAG_BYTES && hasPlainText(file)
  // This comparison checks the format, the version, the order of members, the base64 encoding, and that no member is
  // unknown.
  if (!fits || Buffer.compare(encodeKeyFile(file), bytes) !== 0) throw malformed()
  return file
}

const hasPlainText = ({
  certificateChain,
  trustBundle,
}: Pick<SealedKeyFile, 'certificateChain' | 'trustBundle'>): boolean =>
  PRINTABLE.test(trustBundle) && PRINTABLE.test(certificateChain ?? '')

function checkContent(content: KeyFileContent, wrapperId: string): void {
  checkBytes('privateKey', content.privateKey)
  if (content.certificateChain !== null) checkString('certificateChain', content.certificateChain)
  checkString('trustBundle', content.trustBundle)
  for (const bytes of Object.values(content.companion)) checkBytes('a companion', bytes)
  checkString('the id of the wrapper', wrapperId)
  const names = Object.keys(content.companion)
  if (names.length > MAX_COMPANIONS)
    throw new RangeError(`a key file must have at most ${MAX_COMPANIONS} companions, got ${names.length}`)
  if (!names.every((name) => COMPANION_NAME.test(name)))
    throw new RangeError(
      'the name of a companion must have 1 to 64 characters of a-z, 0-9 and -, and begin with a letter',
    )
  if (!hasPlainText(content)) throw new RangeError('chain and trust bundle of a key file must be PEM text')
  if (!WRAPPER_ID.test(wrapperId))
    throw new RangeError('a wrapper id must have 1 to 128 printable characters without spaces')
  if (content.privateKey.length === 0) throw new RangeError('the private key is empty')
}

/** The key that encrypts a key file, in wrapped and in unencrypted form, with the id of its wrapper. */
export interface FileKey {
  readonly wrapperId: string
  readonly wrapped: Uint8Array<ArrayBuffer>
  readonly clear: Uint8Array
}

/**
 * Encrypts the private key in `content` with the file key, and returns the bytes of the key file.
 *
 * @throws RangeError if a companion's name, the number of companions, the total size or a text is invalid.
 */
export function sealKeyFile(content: KeyFileContent, key: FileKey, random: RandomSource): Uint8Array<ArrayBuffer> {
  checkContent(content, key.wrapperId)
  const { certificateChain, trustBundle } = content
  const companion = Object.fromEntries(Object.entries(content.companion).map(([name, bytes]) => [name, copyOf(bytes)]))
  const header: Header = {
    wrapperId: key.wrapperId,
    wrappedFileKey: key.wrapped,
    certificateChain,
    trustBundle,
    companion,
  }
  const associated = associatedData(header)
  // A virtual machine that is restored from a snapshot repeats its random bytes, and so its file key. AES-GCM must
  // never use one key and nonce for two contents, so the nonce also depends on the content.
  const hash = createHmac('sha256', random.bytes(NONCE_BYTES)).update(associated).update(content.privateKey)
  const nonce = copyOf(hash.digest().subarray(0, NONCE_BYTES))
  const cipher = createCipheriv(CIPHER, key.clear, nonce, { authTagLength: TAG_BYTES }).setAAD(associated)
  const sealedKey = copyOf(Buffer.concat([cipher.update(content.privateKey), cipher.final(), cipher.getAuthTag()]))
  const bytes = encodeKeyFile({ ...header, nonce, sealedKey })
  if (bytes.length > MAX_KEY_FILE_BYTES)
    throw new RangeError(
      `a key file must have at most ${MAX_KEY_FILE_BYTES} bytes, this one would have ${bytes.length}`,
    )
  return bytes
}

/**
 * Decrypts a key file with the unwrapped file key `clear`. Returns `null` if the key is wrong or the file was modified.
 */
export function openSealedKeyFile(file: SealedKeyFile, clear: Uint8Array): KeyFileContent | null {
  const { certificateChain, trustBundle, companion, sealedKey, nonce } = file
  const body = sealedKey.subarray(0, -TAG_BYTES)
  const decipher = createDecipheriv(CIPHER, clear, nonce, { authTagLength: TAG_BYTES })
  decipher.setAAD(associatedData(file)).setAuthTag(sealedKey.subarray(-TAG_BYTES))
  const plain = decipher.update(body)
  try {
    decipher.final()
    return { privateKey: copyOf(plain), certificateChain, trustBundle, companion }
  } catch {
    return null
  } finally {
    plain.fill(0)
  }
}
