// Reads and writes the file with a node's private key. It refuses a file or a directory that other users could change.
// `key-file-codec.ts` has the format.
//
// Each save encrypts the private key with a new random file key. A wrapper encrypts that file key in turn, for example
// with an unlock key. A file is locked unless its wrapper is `clearWrapper`, and "sealed" means still encrypted.

import { hash } from 'node:crypto'
import { dirname } from 'node:path'
import {
  BOOLEAN,
  copyWithKeys,
  createSerialQueue,
  equalBytes,
  OBJECT,
  optional,
  RANDOM,
  type Rules,
  readPureOptions,
  type SerialQueue,
  unwrapOwnKey,
} from '@leastwise/base'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { openSigner } from '@leastwise/identity/node/signer.ts'
import type { KeyWrapper, RandomSource } from '@leastwise/identity/ports.ts'
import { warnOfSecondWriter } from '@leastwise/storage/directory/second-writer.ts'
import { type FileFacts, type Files, isSystemError, systemFiles } from './files.ts'
import { heldPlace } from './held-place.ts'
import { decodeKeyFile, FILE_KEY_BYTES, openSealedKeyFile, type SealedKeyFile, sealKeyFile } from './key-file-codec.ts'
import { CLEAR_WRAPPER_ID, type KeyFileContent, type KeyFileFacts, MAX_KEY_FILE_BYTES } from './key-file-content.ts'
import { OtherWriterError, removeLeftovers, replaceFile } from './replace-file.ts'

/**
 * A key wrapper that does not encrypt. Use it for a node whose key file is protected only by the security of its disk.
 */
export const clearWrapper: KeyWrapper = {
  id: CLEAR_WRAPPER_ID,
  wrap: (key) => Uint8Array.from(key),
  unwrap: (wrapped) => Uint8Array.from(wrapped),
}

/**
 * The file that stores a node's private key, certificate chain and trust bundle. Its operations run one at a time, in
 * the order of the calls. Only one process may have the file open.
 */
export interface KeyFile {
  /**
   * Returns whether the file is locked and by which wrapper, without decrypting it. Returns `null` if the file does not
   * exist.
   */
  readonly inspect: () => Promise<KeyFileFacts | null>
  /**
   * Decrypts the file and returns its content, or `null` if the file does not exist. Rejects with `KEY_FILE_LOCKED` if
   * the file needs a key and `wrapper` is {@link clearWrapper}. Rejects with `KEY_FILE_WRONG_KEY` if the file was not
   * saved with this key: either the key is wrong, or the file was replaced.
   */
  readonly load: (wrapper: KeyWrapper) => Promise<KeyFileContent | null>
  /**
   * Replaces the whole content, which is durable when the promise resolves. Rejects with `KEY_FILE_KEY_MISMATCH` if the
   * chain is for another key. After `KEY_FILE_WRITE_FAILED`, the file has either the old or the new content. If
   * another process has replaced the file since the last `load` or write, it gives the warning
   * `LEASTWISE_SECOND_WRITER`.
   */
  readonly save: (content: KeyFileContent, wrapper: KeyWrapper) => Promise<void>
  /**
   * Loads the content, passes it to `change`, and saves the result, with no other operation in between. Give `next` to
   * save it with another wrapper. It rejects like `load` and `save`, and with `KEY_FILE_MISSING` if the file does not
   * exist. If another process replaces the file meanwhile, it rejects with `KEY_FILE_WRITE_FAILED`.
   */
  readonly update: (
    change: (content: KeyFileContent) => KeyFileContent | Promise<KeyFileContent>,
    wrapper: KeyWrapper,
    next?: KeyWrapper,
  ) => Promise<void>
}

/** Options of {@link openKeyFile}. `files` and `random` default to those of the system. */
export interface KeyFileOptions {
  readonly files?: Files
  readonly random?: RandomSource
  /**
   * Accepts a directory that its group can write, such as a Kubernetes volume with `fsGroup`. The group can then delete
   * the file. A file of another user is still refused.
   */
  readonly allowGroupWrite?: boolean
}

const FILE_OPTIONS: Rules<KeyFileOptions> = {
  files: optional(OBJECT),
  random: optional(RANDOM),
  allowGroupWrite: optional(BOOLEAN),
}

const GROUP_AND_OTHERS = 0o077
const WRITABLE_BY_OTHERS = 0o022
const WRITABLE_BY_ALL = 0o002
const STICKY = 0o1000
const ROOT = 0

const unsafe = (problem: string): IdentityError =>
  new IdentityError('KEY_FILE_UNSAFE', `the key file is not safe to use: ${problem}`)

/** `user` is null on a system without user ids. In a sticky directory such as /tmp, others cannot replace our file. */
function checkDirectory(facts: FileFacts, user: number | null, allowGroupWrite: boolean): void {
  if (user === null) return
  if (facts.owner !== user && facts.owner !== ROOT)
    throw unsafe(
      `its directory belongs to another user (${facts.owner}); run as that user, or give it to user ${user} (chown)`,
    )
  if ((facts.mode & (allowGroupWrite ? WRITABLE_BY_ALL : WRITABLE_BY_OTHERS)) !== 0 && (facts.mode & STICKY) === 0) {
    throw unsafe('others may write in its directory; remove that permission (chmod go-w)')
  }
}

function checkFile(facts: FileFacts, user: number | null): void {
  if (facts.kind !== 'file') throw unsafe('it is not a regular file; put the key file itself there')
  if (user === null) return
  if (facts.owner !== user)
    throw unsafe(
      `it belongs to another user (${facts.owner}); run as that user, or give it to user ${user} (chown) and renew the key if the other user is not trusted`,
    )
  if ((facts.mode & GROUP_AND_OTHERS) !== 0)
    throw unsafe('others may read it; remove that permission (chmod 600) and let the node renew its key')
}

const NO_PERMISSION =
  'this user has no permission to access it; give the directory and the file to the user who runs this process'

const REASONS: readonly (readonly [code: string, reason: string])[] = [
  ['ENOSPC', 'no space is left on its disk; free some, then try again'],
  ['EDQUOT', 'the disk quota of this user is used up; free some space, then try again'],
  ['EACCES', NO_PERMISSION],
  ['EPERM', NO_PERMISSION],
  ['EROFS', 'its file system is read-only; choose a directory that can be written'],
  ['ENOENT', 'its directory does not exist; create it first'],
  ['ENOTDIR', 'its parent is not a directory; choose another path'],
  ['ELOOP', 'it is a symbolic link, which is not followed; name the file itself'],
]

function reasonOf(cause: unknown): string {
  if (cause instanceof OtherWriterError) return 'another process is using it; give each process its own file'
  return REASONS.find(([code]) => isSystemError(cause, code))?.[1] ?? 'the system reported an error; see the cause'
}

/**
 * Creates the error `KEY_FILE_WRITE_FAILED`. After such an error, the file has either the old or the complete new
 * content.
 */
const writeFailed = (cause: unknown): IdentityError =>
  new IdentityError('KEY_FILE_WRITE_FAILED', `cannot write the key file: ${reasonOf(cause)}`, { cause })

/** Creates the error `KEY_FILE_READ_FAILED`, for a key file that exists but cannot be read. */
const readFailed = (cause: unknown): IdentityError =>
  new IdentityError('KEY_FILE_READ_FAILED', `cannot read the key file: ${reasonOf(cause)}`, { cause })

const digestOf = (bytes: Uint8Array): string => hash('sha256', bytes)

async function readSealed(files: Files, path: string): Promise<(SealedKeyFile & { readonly digest: string }) | null> {
  const storedFile = await files.read(path, MAX_KEY_FILE_BYTES).catch((error: unknown) => {
    throw isSystemError(error, 'ELOOP') ? unsafe('it is a symbolic link; put the file itself there') : readFailed(error)
  })
  if (storedFile === null) return null
  checkFile(storedFile, files.user())
  if (storedFile.bytes === null) {
    throw new IdentityError(
      'KEY_FILE_MALFORMED',
      `the key file has more than ${MAX_KEY_FILE_BYTES} bytes, so it is invalid; restore it from a backup`,
    )
  }
  return { ...decodeKeyFile(storedFile.bytes), digest: digestOf(storedFile.bytes) }
}

/** Whether another writer has replaced the file. A new mode or a damaged content does not count. */
async function isChanged(files: Files, path: string, knownDigests: readonly string[]): Promise<boolean> {
  const bytes = (await files.read(path, MAX_KEY_FILE_BYTES))?.bytes ?? null
  if (bytes === null || knownDigests.includes(digestOf(bytes))) return false
  try {
    decodeKeyFile(bytes)
    return true
  } catch {
    return false
  }
}

async function decrypt(file: SealedKeyFile, wrapper: KeyWrapper): Promise<KeyFileContent> {
  const callerHasNoKey = wrapper.id === CLEAR_WRAPPER_ID
  if (callerHasNoKey && file.wrapperId !== CLEAR_WRAPPER_ID) {
    throw new IdentityError(
      'KEY_FILE_LOCKED',
      'the key file is locked; unlock it with the key under which it was saved',
    )
  }
  // A caller that supplies a key expects a file that this key protects, so an unencrypted file is refused.
  const fitsWrapper = callerHasNoKey === (file.wrapperId === CLEAR_WRAPPER_ID)
  const fileKey = fitsWrapper ? await unwrapOwnKey(wrapper, file.wrappedFileKey) : null
  const content = fileKey?.length === FILE_KEY_BYTES ? openSealedKeyFile(file, fileKey) : null
  fileKey?.fill(0)
  if (content !== null) return content
  if (callerHasNoKey)
    throw new IdentityError(
      'KEY_FILE_MALFORMED',
      'the key file was changed after it was saved; restore it from a backup; a worker can also get a new identity with a join token, after you delete the file',
    )
  throw new IdentityError(
    'KEY_FILE_WRONG_KEY',
    'this unlock key does not open the key file; use the one that was set last, or give openIdentity [next, previous] if it has missed a change of the key',
  )
}

function checkKeyPair({ privateKey, certificateChain }: KeyFileContent): void {
  const { publicKey } = openSigner(privateKey)
  if (certificateChain === null) return
  const [leaf] = parseCertificateChain(certificateChain)
  if (leaf === undefined || !equalBytes(leaf.publicKey, publicKey)) {
    throw new IdentityError(
      'KEY_FILE_KEY_MISMATCH',
      'the certificate is for another key; save the key and the chain of one renewal together',
    )
  }
}

async function encrypt(content: KeyFileContent, wrapper: KeyWrapper, random: RandomSource): Promise<Uint8Array> {
  const fileKey = random.bytes(FILE_KEY_BYTES)
  try {
    const wrapped = await wrapper.wrap(fileKey)
    return sealKeyFile(content, { wrapperId: wrapper.id, wrapped, clear: fileKey }, random)
  } finally {
    fileKey.fill(0)
  }
}

/**
 * Opens a node's key file, which need not exist yet. It removes the temporary files of interrupted writes. The
 * directory stays open until `close`, which waits for the calls that have begun.
 *
 * In the example file below, the private key is the Ed25519 key of RFC 8410 section 10.3. The random source returns
 * `00 01 02 …` at each call. The trust bundle is a placeholder, and the companion `raftlog` is the text `LWKR`. The
 * real file is one line of 386 characters and an LF. Its SHA-256 is
 * `3c13fbc342ac72ce0d8f7de5b8167783295c04f60b696f747db7db8b3d7364bf`.
 *
 * @throws {@link IdentityError} `KEY_FILE_UNSAFE` if other users could replace the file, `KEY_FILE_READ_FAILED` if its
 *   directory cannot be read.
 *
 * @example
 * ```json
 * {"format":"leastwise-key-file","version":1,"wrapper":"clear",
 * "fileKey":"AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=","certificateChain":null,
 * "trustBundle":"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
 * "companion":{"raftlog":"TFdLUg=="},"nonce":"AAECAwQFBgcICQoL",
 * "sealedKey":"dyzUGsXVxx2OavL7tct8TVc49e8JaAc27dE9dOoA+B877tLUZDDGY5Qz12LM8nB6j08QYBbzdn8bp8H5fB8Sjw=="}
 * ```
 */
export async function openKeyFile(
  path: string,
  options: KeyFileOptions = {},
): Promise<KeyFile & AsyncDisposable & { readonly close: () => Promise<void> }> {
  const checked = readPureOptions('openKeyFile', options, FILE_OPTIONS)
  const { files = systemFiles, random = systemRandom, allowGroupWrite = false } = checked
  // The directory is held open, so that a rename cannot redirect the file. `place.guard` refuses calls after `close`.
  const place = heldPlace(files, path)
  const refuse = (error: unknown): never => {
    throw readFailed(error)
  }
  try {
    const heldPath = await place.path().catch(refuse)
    const directory = await files.facts(dirname(heldPath)).catch(refuse)
    if (directory !== null) {
      checkDirectory(directory, files.user(), allowGroupWrite)
      await removeLeftovers(files, heldPath).catch(refuse)
    }
  } catch (error) {
    await place.close()
    throw error
  }

  /** The digests of the last `load` or write, and of each failed write since. It is null before the first of them. */
  let knownDigests: readonly string[] | null = null
  const load = async (wrapper: KeyWrapper): Promise<KeyFileContent | null> => {
    const file = await readSealed(files, await place.path())
    knownDigests = file === null ? [] : [file.digest]
    return file === null ? null : await decrypt(file, wrapper)
  }
  const warnIfChanged = async (heldPath: string, digests: readonly string[]): Promise<boolean> => {
    // A file that cannot be read is replaced without a warning.
    if (await isChanged(files, heldPath, digests).catch(() => false))
      warnOfSecondWriter(path, 'the key and the certificate that it has saved are lost')
    return true
  }
  const refuseIfChanged = async (heldPath: string, digests: readonly string[]): Promise<boolean> => {
    if (await isChanged(files, heldPath, digests)) throw new OtherWriterError('another process has replaced the file')
    return true
  }
  const save = async (
    content: KeyFileContent,
    wrapper: KeyWrapper,
    isNewLock = false,
    check = warnIfChanged,
  ): Promise<void> => {
    checkKeyPair(content)
    const bytes = await encrypt(content, wrapper, random)
    // A new wrapper must open the new bytes once before they replace the file. A key management service may allow only
    // encryption, and nothing could then open the file. A public wrapper skips this trial, because it encrypts to a
    // public key whose private key may be kept elsewhere.
    if (isNewLock && wrapper.isPublic !== true) {
      const trialContent = await decrypt(decodeKeyFile(bytes), wrapper)
      trialContent.privateKey.fill(0)
    }
    const heldPath = await place.path()
    const formerDigests = knownDigests
    const mayReplace = formerDigests === null ? undefined : () => check(heldPath, formerDigests)
    await replaceFile(files, heldPath, bytes, random, mayReplace).catch((error: unknown) => {
      if (formerDigests !== null) knownDigests = [...formerDigests, digestOf(bytes)]
      throw writeFailed(error)
    })
    knownDigests = [digestOf(bytes)]
  }
  const inTurn: SerialQueue = place.guard(createSerialQueue())
  return {
    inspect: async () =>
      await inTurn(async () => {
        const file = await readSealed(files, await place.path())
        return file === null ? null : { locked: file.wrapperId !== CLEAR_WRAPPER_ID, wrapperId: file.wrapperId }
      }),
    load: async (wrapper) => await inTurn(async () => await load(wrapper)),
    save: async (given, wrapper) => {
      // The save may wait in the queue, so it works on a copy. `wipe` overwrites the bytes of that copy.
      const [content, wipe] = copyWithKeys(given)
      await inTurn(async () => await save(content, wrapper)).finally(wipe)
    },
    update: async (change, wrapper, next = wrapper) => {
      await inTurn(async () => {
        const content = await load(wrapper)
        if (content === null) throw new IdentityError('KEY_FILE_MISSING', 'there is no key file yet; save one first')
        await save(await change(content), next, next !== wrapper, refuseIfChanged)
      })
    },
    close: place.close,
    [Symbol.asyncDispose]: place.close,
  }
}
