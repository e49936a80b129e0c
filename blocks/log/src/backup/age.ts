// Encrypts the key of a backup with age, a standard format for encrypted files.

import {
  checkBytes,
  copyArgument,
  copyBytes,
  FUNCTION,
  listOf,
  optional,
  ownWrapper,
  type Rules,
  readOptions,
  STRING,
} from '@leastwise/base'
import { onKeyCopy } from '@leastwise/raftlog/contract/own-copies.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { KeyWrapper } from '@leastwise/raftlog/ports.ts'

/** The part of the library `age-encryption` that {@link ageWrapper} uses. */
export interface AgeLibrary {
  readonly Encrypter: new () => {
    readonly setPassphrase: (passphrase: string) => void
    readonly addRecipient: (recipient: string) => void
    readonly encrypt: (file: Uint8Array) => Promise<Uint8Array>
  }
  readonly Decrypter: new () => {
    readonly addPassphrase: (passphrase: string) => void
    readonly addIdentity: (identity: string) => void
    readonly decrypt: (file: Uint8Array) => Promise<Uint8Array>
  }
}

/**
 * Options of {@link ageWrapper}. To encrypt, pass `recipients`. To decrypt, pass `identities`. A `passphrase` does
 * both.
 */
export interface AgeWrapperOptions {
  /** The public keys to encrypt for, each of the form `age1…`. The private key of any one of them can decrypt. */
  readonly recipients?: readonly string[]
  /** The private keys to decrypt with, each of the form `AGE-SECRET-KEY-…`. */
  readonly identities?: readonly string[]
  /**
   * A passphrase, as an alternative to `recipients`. It must be as hard to guess as an unlock key, because only scrypt
   * at age's default cost slows an attacker down.
   */
  readonly passphrase?: string
  /** Loads the library. By default, the package `age-encryption` is imported. */
  readonly load?: () => Promise<AgeLibrary>
}

const AGE_OPTIONS: Rules<AgeWrapperOptions> = {
  recipients: optional(listOf('a list of strings', STRING)),
  identities: optional(listOf('a list of strings', STRING)),
  passphrase: optional(STRING),
  load: optional(FUNCTION),
}

// The name is computed so that the compiler does not resolve it. Users without the library then need no types for it.
const LIBRARY = ['age', 'encryption'].join('-')

// Matches post-quantum recipients: ML-KEM, alone or combined with a P-256 key in hardware.
const POST_QUANTUM = /^age1(?:tag)?pq1/

const refused = (message: string): RaftLogError => new RaftLogError('KEEPER_REFUSED', message)

const isLibrary = (loaded: unknown): loaded is AgeLibrary =>
  typeof loaded === 'object' &&
  loaded !== null &&
  ['Encrypter', 'Decrypter'].every((name) => typeof Reflect.get(loaded, name) === 'function')

async function load(): Promise<AgeLibrary> {
  const loaded: unknown = await import(LIBRARY)
  if (!isLibrary(loaded)) throw new TypeError('age-encryption is of another version')
  return loaded
}

/**
 * Creates a key wrapper that encrypts the key of a backup with age. With public recipients, a machine can make backups
 * that it cannot decrypt itself. It needs the optional peer dependency `age-encryption`, which is loaded on first use.
 *
 * It can lock a log only if it has a passphrase. Recipients are public, so an attacker could forge a log for them.
 *
 * The wrapped key is a complete age file (age-encryption.org/v1) that contains only the key.
 *
 * @returns The wrapper. `unwrap` returns null if no identity decrypts the key. `wrap` and `unwrap` reject with
 *   `KEEPER_UNREACHABLE` if the library is not installed. `wrap` rejects with `KEEPER_REFUSED` if a recipient is
 *   invalid, or if only some recipients are post-quantum.
 * @throws RangeError if there is no recipient, identity or passphrase, or if there are both recipients and a
 *   passphrase.
 *
 * @example
 * ```ts
 * import { generateIdentity, identityToRecipient } from 'age-encryption'
 * import { ageWrapper, systemRandom } from 'leastwise/raftlog/node'
 *
 * const identity = await generateIdentity() // Keep it away from the machine that makes backups.
 * const wrapper = ageWrapper({ recipients: [await identityToRecipient(identity)] }) // for `createBackup`
 *
 * const wrapped = await wrapper.wrap(systemRandom.bytes(32))
 * assert.equal(await wrapper.unwrap(wrapped), null)
 * assert.equal((await ageWrapper({ identities: [identity] }).unwrap(wrapped))?.length, 32)
 * ```
 */
export function ageWrapper(options: AgeWrapperOptions): KeyWrapper {
  const checkedOptions = readOptions('ageWrapper', copyArgument(options), AGE_OPTIONS)
  const { recipients = [], identities = [], passphrase, load: loadGiven } = checkedOptions
  if (recipients.length + identities.length === 0 && passphrase === undefined) {
    throw new RangeError('age needs a recipient, an identity or a passphrase')
  }
  if (recipients.length > 0 && passphrase !== undefined) throw new RangeError('age takes recipients or a passphrase')
  const age = async (): Promise<AgeLibrary> => {
    try {
      return await (loadGiven ?? load)()
    } catch (error) {
      const message =
        'age-encryption cannot be loaded; install version 0.4 beside this package, and in a bundle give the option load'
      throw new RaftLogError('KEEPER_UNREACHABLE', message, { cause: error })
    }
  }
  return ownWrapper({
    id: 'age',
    ...(passphrase === undefined ? { isPublic: true } : {}),
    wrap: onKeyCopy(async (key) => {
      checkBytes('key', key)
      if (recipients.length === 0 && passphrase === undefined) {
        throw refused('no recipient was given to wrap for; give one')
      }
      const safe = recipients.filter((recipient) => POST_QUANTUM.test(recipient)).length
      if (safe > 0 && safe < recipients.length) {
        throw refused(
          'mixing classic and post-quantum recipients removes the post-quantum protection; give one kind, or make two backups',
        )
      }
      const encrypter = new (await age()).Encrypter()
      if (passphrase !== undefined) encrypter.setPassphrase(passphrase)
      try {
        for (const recipient of recipients) encrypter.addRecipient(recipient)
      } catch {
        // Do not pass on the library's error, because it may quote the input.
        throw refused('a recipient is not one that age knows; give it as it was printed')
      }
      return new Uint8Array(await encrypter.encrypt(key))
    }),
    unwrap: async (given) => {
      const wrapped = copyBytes(given)
      const decrypter = new (await age()).Decrypter()
      if (passphrase !== undefined) decrypter.addPassphrase(passphrase)
      try {
        for (const identity of identities) decrypter.addIdentity(identity)
      } catch {
        throw refused('an identity is not one that age knows; give it as it was printed')
      }
      try {
        const plain = await decrypter.decrypt(wrapped)
        const key = new Uint8Array(plain)
        plain.fill(0)
        return key
      } catch {
        // The library throws the same kind of error for a wrong identity and for damaged data.
        return null
      }
    },
  })
}
