import { createSerialQueue, equalBytes, unwrapOwnKey } from '@leastwise/base'
import { ClusterError } from '@leastwise/contract'
import type { KeyWrapper } from '@leastwise/identity/ports.ts'
import type { KeyFile } from '@leastwise/mtls/key-file/key-file.ts'
import type { KeyFileContent } from '@leastwise/mtls/key-file/key-file-content.ts'
import type { KeyStore } from '@leastwise/raftlog/ports.ts'

/** The name of the key file entry that holds the log's encrypted data keys. */
export const LOG_KEYRING_NAME = 'raftlog'

/** A node's key, certificate and trust bundle. */
export type ManagerIdentity = Omit<KeyFileContent, 'companion'>

/**
 * The manager's key file, which holds the manager's identity and the log's data keys. The identity and the data keys
 * are encrypted with the same key wrapper, and are always saved together.
 */
export interface ManagerKeys {
  readonly identity: () => ManagerIdentity
  /**
   * Present if the identity is stored in the log instead of a file. In that case, any replica may replace the identity.
   */
  readonly shared?: {
    /**
     * Runs a function with the newest identity. A lock ensures that no other replica runs such a function at the same
     * time.
     */
    readonly exclusively: <T>(task: () => Promise<T>) => Promise<T>
    /** Calls the listener after each new certificate. `isOwn` is true if this replica has saved the certificate. */
    readonly onChange: (listener: (isOwn: boolean) => void) => void
  }
  readonly locked: () => boolean
  /**
   * Returns the key wrapper that currently encrypts the key file. Code that stores a secret in a companion (an extra
   * entry of the key file) must encrypt the secret with this wrapper.
   */
  readonly wrapper: () => KeyWrapper
  /** The store for the log's encrypted data keys. */
  readonly keyStore: KeyStore
  /** Returns the companion (an extra entry of the key file) with this name, or null if there is none. */
  readonly companion: (name: string) => Uint8Array | null
  /**
   * Saves a companion (an extra entry) in the key file. If `wrapper` is given, the file is encrypted with that wrapper.
   * During a call of {@link withIdentity}, the same write also saves the identity that was passed to that call.
   */
  readonly saveCompanion: (name: string, bytes: Uint8Array, wrapper?: KeyWrapper) => Promise<void>
  /**
   * Returns the sealed (encrypted) value with this name, or null if there is none. Only this manager may read sealed
   * values.
   */
  readonly sealed: (name: string) => Uint8Array | null
  /**
   * Saves an encrypted value in the key file; null removes the value. Each write of the file encrypts the value again,
   * with the key wrapper of that write.
   */
  readonly saveSealed: (name: string, bytes: Uint8Array | null) => Promise<void>
  /**
   * Reads the key file from the disk, as the manager will do at its next start. Rejects if the read fails, or if the
   * file is encrypted with another key wrapper.
   */
  readonly checkOpens: (wrapper: KeyWrapper) => Promise<void>
  /** Replaces the identity. The change is durable when the call resolves. */
  readonly saveIdentity: (identity: ManagerIdentity) => Promise<void>
  /**
   * Runs the callback `change`, which must make the log encrypt its data keys with a new key wrapper. The write that
   * saves those data keys also saves `identity`.
   */
  readonly withIdentity: <T>(identity: ManagerIdentity, change: () => Promise<T>) => Promise<T>
}

export interface ManagerKeysOptions {
  readonly file: KeyFile
  readonly wrapper: KeyWrapper
  readonly content: KeyFileContent
  /** The result of {@link decryptKeyFileEntries}. */
  readonly sealed?: ReadonlyMap<string, Uint8Array>
}

const UNLOCKED_WRAPPER_ID = 'clear'
// The name prefix of the key file entries that this module encrypts. The key file authenticates its extra entries, but
// does not encrypt them.
const SEALED_ENTRY_PREFIX = 'sealed-'

/**
 * Unwraps the values that {@link ManagerKeys.saveSealed} saved.
 *
 * @throws ClusterError `JOURNAL_UNREADABLE` when the file and a sealed value are wrapped with different keys.
 */
export async function decryptKeyFileEntries(
  { companion }: KeyFileContent,
  wrapper: KeyWrapper,
): Promise<ReadonlyMap<string, Uint8Array>> {
  const opened = new Map<string, Uint8Array>()
  for (const [name, wrapped] of Object.entries(companion)) {
    if (!name.startsWith(SEALED_ENTRY_PREFIX)) continue
    const bytes = await unwrapOwnKey(wrapper, wrapped)
    if (bytes === null)
      throw new ClusterError(
        'JOURNAL_UNREADABLE',
        'the key file holds something that its own key does not open; restore it from a backup',
      )
    opened.set(name.slice(SEALED_ENTRY_PREFIX.length), bytes)
  }
  return opened
}

/**
 * Returns the key file's extra entries with a new set of encrypted entries. The old encrypted entries are dropped, and
 * each value of `sealed` is encrypted with `wrapper` and added.
 */
async function replaceEncryptedKeyFileEntries(
  companion: KeyFileContent['companion'],
  sealed: ReadonlyMap<string, Uint8Array>,
  wrapper: KeyWrapper,
): Promise<KeyFileContent['companion']> {
  const plain = Object.entries(companion).filter(([name]) => !name.startsWith(SEALED_ENTRY_PREFIX))
  const wrapped = [...sealed].map(
    async ([name, bytes]) => [SEALED_ENTRY_PREFIX + name, await wrapper.wrap(bytes)] as const,
  )
  return Object.fromEntries([...plain, ...(await Promise.all(wrapped))])
}

export function createManagerKeys({
  file,
  wrapper: startWrapper,
  content: startContent,
  sealed: startSealed = new Map(),
}: ManagerKeysOptions): ManagerKeys {
  let content = startContent
  let sealed = startSealed
  let wrapper = startWrapper
  let staged: ManagerIdentity | null = null
  /**
   * A failed write may have replaced the file, as when only the flush of its directory has failed. The file is then
   * `unknown`. Once a read has shown another key ring, it is `wrong` until a write has succeeded.
   */
  let fileStatus: 'right' | 'unknown' | 'wrong' = 'right'
  /** Writes run one at a time. Each write starts from the result of the previous one. */
  const inTurn = createSerialQueue()

  const replace = async (change: () => Omit<ManagerKeysOptions, 'file'>): Promise<void> => {
    await inTurn(async () => {
      const next = change()
      const secret = next.sealed ?? sealed
      const written = {
        ...next.content,
        companion: await replaceEncryptedKeyFileEntries(next.content.companion, secret, next.wrapper),
      }
      if (fileStatus === 'right') fileStatus = 'unknown'
      await file.save(written, next.wrapper)
      fileStatus = 'right'
      content = written
      wrapper = next.wrapper
      sealed = secret
    })
  }

  const fileHas = async (ring: Uint8Array | null): Promise<boolean> => {
    const storedRing = (await file.load(wrapper).catch(() => null))?.companion[LOG_KEYRING_NAME]
    return storedRing !== undefined && ring !== null && equalBytes(storedRing, ring)
  }

  /** The log goes on with the ring that it gets here, so the next start must find the same one in the file. */
  const loadRing = async (): Promise<Uint8Array | null> =>
    await inTurn(async () => {
      const ring = content.companion[LOG_KEYRING_NAME] ?? null
      if (fileStatus === 'unknown' && !(await fileHas(ring))) fileStatus = 'wrong'
      if (fileStatus === 'wrong') await file.save(content, wrapper)
      fileStatus = 'right'
      return ring
    })

  const saveCompanion = async (name: string, bytes: Uint8Array, nextWrapper?: KeyWrapper): Promise<void> => {
    await replace(() => ({
      content: { ...content, ...staged, companion: { ...content.companion, [name]: bytes } },
      wrapper: nextWrapper ?? wrapper,
    }))
    // `staged` is the identity that was passed to `withIdentity`. It is cleared now that it is saved. Otherwise a later
    // save would overwrite a newer identity with it.
    staged = null
  }

  return {
    identity: () => content,
    locked: () => wrapper.id !== UNLOCKED_WRAPPER_ID,
    wrapper: () => wrapper,
    companion: (name) => content.companion[name] ?? null,
    saveCompanion,
    sealed: (name) => sealed.get(name)?.slice() ?? null,
    saveSealed: async (name, bytes) => {
      await replace(() => {
        const others = [...sealed].filter(([other]) => other !== name)
        return { content, wrapper, sealed: new Map(bytes === null ? others : [...others, [name, bytes.slice()]]) }
      })
    },
    keyStore: {
      load: loadRing,
      save: async (keys, nextWrapper) => {
        await saveCompanion(LOG_KEYRING_NAME, keys, nextWrapper)
      },
    },
    checkOpens: async (tried) => {
      const found = await file.load(tried)
      if (found !== null) await decryptKeyFileEntries(found, tried)
    },
    saveIdentity: async (identity) => {
      await replace(() => ({ content: { ...identity, companion: content.companion }, wrapper }))
    },
    withIdentity: async (identity, change) => {
      staged = identity
      try {
        return await change()
      } finally {
        staged = null
      }
    },
  }
}
