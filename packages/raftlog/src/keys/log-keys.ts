import { equalBytes, formatHex } from '@leastwise/base'
import { closedLog } from '../append-rules.ts'
import { RaftLogError } from '../errors.ts'
import type { Aead, CipherSuite, DataKeyCache, KeyStore, KeyWrapper, RandomSource } from '../ports.ts'
import { createDek, dekId, deriveFileKey, type FileKeyContext } from './data-key.ts'
import {
  decodeKeyring,
  encodeKeyring,
  type KeyOwner,
  type Keyring,
  openKeyring,
  unwrapKey,
  wrapBoundKey,
} from './keyring.ts'
import type { DekState } from './rotation.ts'

/** What the keys of a log are made from. */
export interface LogKeyParts {
  readonly store: KeyStore
  readonly wrapper: KeyWrapper
  readonly cache: DataKeyCache
  readonly random: RandomSource
  readonly suite: CipherSuite
  /** The expected owner of the keys. Null accepts the owner that the keys name. */
  readonly owner: KeyOwner | null
}

/** What gives the keys of files. */
export interface FileKeys {
  /** Id of the key under which new files are sealed. */
  readonly writeKeyId: () => string
  /** The key of one file. `RECORD_UNKNOWN_KEY` if the ring does not hold its data key, `LOG_CLOSED` after closing. */
  readonly fileKey: (keyId: string, at: FileKeyContext) => Promise<Aead>
}

/** The keys of one log: file keys for reading and writing, and the way to the next data key. */
export interface LogKeys extends FileKeys {
  readonly state: () => DekState
  /** What they are wrapped with. */
  readonly wrapper: () => KeyWrapper
  /** Draws the data key that is to follow, and wraps it; nothing is kept yet. */
  readonly next: (wrapper?: KeyWrapper) => Promise<NextKey>
  /** The same data key, wrapped with another wrapper; nothing is kept yet. */
  readonly rewrapped: (wrapper: KeyWrapper) => Promise<NextKey>
  /** Wipes what is unwrapped; nothing is unwrapped afterwards. */
  readonly close: () => void
}

/** A data key that is to take the place of all before it. */
export interface NextKey extends FileKeys {
  /**
   * Keeps it, and it alone: what is sealed under an earlier key counts no more from then on.
   *
   * @returns null, or why the ring of before is still the one that is kept. It rejects if it is unknown which ring is
   * kept.
   */
  readonly save: () => Promise<{ readonly refusal: unknown } | null>
  /** Wipes it where it was drawn. */
  readonly wipe: () => void
}

const changedByOther = (): RaftLogError =>
  new RaftLogError('LOG_BUSY', 'the key ring was replaced by another log or process; give each log a ring of its own')

/** Saves a ring with one fresh key, or takes the ring that an earlier, unfinished creation left behind. */
export async function createLogKeys(parts: LogKeyParts & { readonly owner: KeyOwner }): Promise<LogKeys> {
  if ((await parts.store.load()) === null) {
    const dek = createDek(parts.random)
    const ring = await wrapBoundKey(dek, parts.owner, parts)
    dek.fill(0)
    await parts.store.save(encodeKeyring(ring), parts.wrapper)
  }
  return await openLogKeys(parts)
}

/**
 * Opens the ring that the store holds.
 *
 * @throws {@link RaftLogError} `LOG_MISSING` if there is none, `KEYS_LOCKED`, `KEYS_WRONG`, `KEYS_MALFORMED`, `LOG_FOREIGN`.
 */
export async function openLogKeys({
  store,
  wrapper: first,
  cache,
  random,
  suite,
  owner,
}: LogKeyParts): Promise<LogKeys> {
  const bytes = await store.load()
  if (bytes === null)
    throw new RaftLogError('LOG_MISSING', 'no keys are kept for this log; give its key ring, or create the log first')
  let ring = decodeKeyring(bytes)
  let use: 'open' | 'closed' = 'open'
  const isClosed = (): boolean => use === 'closed'
  let wrapper = first
  const opened = await openKeyring(ring, wrapper, suite, owner)
  cache.set(opened.current.id, opened.current.dek)
  if (opened.pending !== null) cache.set(opened.pending.id, opened.pending.dek)

  const stateOf = ({ current, pending }: Keyring): DekState =>
    pending === null
      ? { phase: 'stable', current: formatHex(current.id) }
      : { phase: 'rotating', current: formatHex(current.id), pending: formatHex(pending.id), again: false }

  const derivedAead = (dek: Uint8Array, at: FileKeyContext): Aead => {
    const bytes = deriveFileKey(dek, at, suite)
    const key = suite.aead(bytes)
    bytes.fill(0)
    return key
  }

  // What a save that failed may have left in its place.
  let attempted: Uint8Array | null = null
  const isKept = async (...expected: readonly (Uint8Array | null)[]): Promise<boolean> => {
    const kept = await store.load()
    return kept !== null && expected.some((one) => one !== null && equalBytes(kept, one))
  }

  /** Takes the data key over. */
  const follow = async (dek: Uint8Array<ArrayBuffer>, nextWrapper: KeyWrapper): Promise<NextKey> => {
    if (owner === null) throw new TypeError('keys that are only read are never replaced')
    const id = formatHex(dekId(dek, suite))
    const wrapped = await wrapBoundKey(dek, owner, { wrapper: nextWrapper, suite })
    return {
      writeKeyId: () => id,
      fileKey: async (_, at) => await Promise.resolve(derivedAead(dek, at)),
      save: async () => {
        const before = encodeKeyring(ring)
        try {
          if (!(await isKept(before, attempted))) return { refusal: changedByOther() }
        } catch (refusal) {
          return { refusal }
        }
        const after = encodeKeyring(wrapped)
        try {
          await store.save(after, nextWrapper)
        } catch (refusal) {
          if (await isKept(before).catch(() => false)) return { refusal }
          attempted = after
          throw refusal
        }
        for (const old of [ring.current, ring.pending]) if (old !== null) cache.delete(formatHex(old.id))
        ring = wrapped
        wrapper = nextWrapper
        cache.set(id, dek.slice())
        return null
      },
      wipe: () => {
        dek.fill(0)
      },
    }
  }

  return {
    state: () => stateOf(ring),
    wrapper: () => wrapper,
    writeKeyId: () => formatHex((ring.pending ?? ring.current).id),
    fileKey: async (keyId, at) => {
      // A late reader would otherwise load keys back into memory that closing has wiped.
      if (isClosed()) throw closedLog()
      const cached = cache.get(keyId)
      if (cached !== undefined) return derivedAead(cached, at)
      const kept = [ring.current, ring.pending].find((key) => key !== null && formatHex(key.id) === keyId)
      if (kept === undefined || kept === null) {
        throw new RaftLogError(
          'RECORD_UNKNOWN_KEY',
          'the file is sealed under a data key that is not kept; restore the keys',
        )
      }
      const { dek } = await unwrapKey(ring, kept, wrapper, suite, owner)
      const key = derivedAead(dek, at)
      if (isClosed()) dek.fill(0)
      else cache.set(keyId, dek)
      return key
    },
    next: async (nextWrapper = wrapper) => await follow(createDek(random), nextWrapper),
    rewrapped: async (nextWrapper) =>
      await follow((await unwrapKey(ring, ring.current, wrapper, suite, owner)).dek, nextWrapper),
    close: () => {
      use = 'closed'
      cache.clear()
    },
  }
}
