// Stores the keys and certificates of an identity, in a directory or a store. Each change replaces the whole record at
// once. A directory has a lock. A store has none, so a worker refuses to overwrite a key of another process there.
//
// A key wrapper encrypts the stored keys with the host's unlock key. Without an unlock key, `clearWrapper` leaves them
// as they are.

import { errorCodeOf } from '@leastwise/base'
import { type Block, type BlockState, openBlockState, systemDigest } from '@leastwise/base/node'
import type { ClusterId } from '../../../certificate/node-identity.ts'
import { IdentityError } from '../../../errors.ts'
import type { EvictionView } from '../../../eviction/eviction-view.ts'
import { decodeEvictionView, encodeEvictionView } from '../../../eviction/view-codec.ts'
import type { KeyWrapper } from '../../../ports.ts'
import { parseCsr } from '../../../request/csr.ts'
import { type EvictionFile, openEvictionFile } from '../../disk/eviction-file.ts'
import { filesInHeldDirectory } from '../../disk/files.ts'
import { clearWrapper, type KeyFile, openKeyFile } from '../../keys/key-file.ts'
import type { PendingKey } from '../../keys/next-key.ts'
import type { TlsIdentity } from '../../tls/tls-options.ts'
import { type Credentials, credentialsOf } from '../credentials.ts'

/** The requests of an expired node, kept so that a retry sends the same text. Release 0.7 ignores them. */
interface Returns {
  readonly returns?: readonly string[] | undefined
}

/** The chain of a host certificate and its key, in PEM. */
export interface HostPair {
  readonly cert: string
  readonly key: string
}

/** The certificate for the machine's host names. Release 0.10 neither writes nor reads it. */
interface Host {
  /** The last host certificate. Null removes it, because a store keeps each field that a record leaves out. */
  readonly host?: HostPair | null | undefined
}

/** The stored state of an identity. */
export interface IdentityRecord extends Host {
  /** Null before the first certificate. */
  readonly credentials: Credentials | null
  /** The key of a join or a renewal that was not completed. `returns` has the requests of an expired node, in PEM. */
  readonly pendingKey: (PendingKey & Returns) | null
  /** The credentials before the last renewal. They ask for a certificate if the current one is not valid yet. */
  readonly previous: Credentials | null
  /** The roots that rotations have replaced, in PEM. A program may still pass a token or a bundle with one of them. */
  readonly formerRoots: readonly string[]
  /** The signatures by which each former key has named the next. They prove the node to a restored CA. */
  readonly keyLinks: Uint8Array
}

/** The storage of an identity: two files in a directory, or records in a store. */
export interface IdentityFile {
  readonly record: () => IdentityRecord
  /**
   * Stores the changed fields. `change` is called after all earlier writes. It fails with `ALREADY_RUNNING` if it
   * would replace a key that another process has stored since the last `takeOver`.
   */
  readonly update: (change: (record: IdentityRecord) => Partial<IdentityRecord>) => Promise<void>
  /**
   * Reads the store, and returns whether another process has changed a key. It fails if the store has another node than
   * `nodeId`. A directory has its lock instead.
   */
  readonly takeOver?: (nodeId?: string) => Promise<boolean>
  readonly openEvictions: (clusterId: ClusterId) => Promise<EvictionFile>
  /** Saves the record with a new key wrapper. Call it only inside `block.inTurn`. */
  readonly rewrap: (next: KeyWrapper) => Promise<void>
}

/** A key in base64, with its chain and bundle, or with its request in PEM. */
type StoredCredentials = Record<keyof TlsIdentity, string>
interface StoredRecord extends Host {
  readonly credentials: StoredCredentials | null
  readonly pendingKey: ({ readonly privateKey: string; readonly csr: string } & Returns) | null
  readonly previous: StoredCredentials | null
  readonly formerRoots: readonly string[]
  /** In base64. Release 0.6 neither writes nor reads it. */
  readonly keyLinks?: string
}

const NOTHING_STORED = { credentials: null, pendingKey: null, previous: null, formerRoots: [] } as const
const EMPTY = { ...NOTHING_STORED, keyLinks: new Uint8Array() }
const OPENING_BRACE = 0x7b
const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64')

function pendingKeyOf(privateKey: Uint8Array, request: string | Uint8Array): PendingKey {
  const { publicKey, pem } = parseCsr(request)
  return { privateKey, publicKey, csr: Buffer.from(pem) }
}

function encode({ credentials, pendingKey, previous, formerRoots, keyLinks, host }: IdentityRecord): StoredRecord {
  const encodeCredentials = (liveCredentials: Credentials | null): StoredCredentials | null =>
    liveCredentials && {
      privateKey: base64(liveCredentials.privateKey),
      certificateChain: liveCredentials.certificateChain,
      trustBundle: liveCredentials.trustBundle,
    }
  const pending = pendingKey && {
    privateKey: base64(pendingKey.privateKey),
    csr: Buffer.from(pendingKey.csr).toString(),
    ...(pendingKey.returns && { returns: pendingKey.returns }),
  }
  return {
    credentials: encodeCredentials(credentials),
    pendingKey: pending,
    previous: encodeCredentials(previous),
    formerRoots,
    keyLinks: base64(keyLinks),
    ...(host !== undefined && { host }),
  }
}

function decode({ credentials, pendingKey, previous, formerRoots, keyLinks = '', host }: StoredRecord): IdentityRecord {
  const decodeCredentials = (storedCredentials: StoredCredentials | null): Credentials | null =>
    storedCredentials &&
    credentialsOf({ ...storedCredentials, privateKey: Buffer.from(storedCredentials.privateKey, 'base64') })
  const pending = pendingKey && pendingKeyOf(Buffer.from(pendingKey.privateKey, 'base64'), pendingKey.csr)
  return {
    credentials: decodeCredentials(credentials),
    pendingKey: pending && { ...pending, returns: pendingKey.returns },
    previous: decodeCredentials(previous),
    formerRoots,
    keyLinks: Buffer.from(keyLinks, 'base64'),
    host,
  }
}

/**
 * The key file holds the credentials. Before the first certificate, it holds the key and the companion `request`.
 * A companion is a named extra field of that file. `more` has the other fields as JSON, encrypted by the key wrapper.
 */
async function loadRecord(file: KeyFile, wrapper: KeyWrapper): Promise<IdentityRecord> {
  const stored = await file.load(wrapper)
  if (stored === null) return EMPTY
  const { privateKey, certificateChain, companion } = stored
  if (certificateChain === null)
    return { ...EMPTY, pendingKey: companion['request'] ? pendingKeyOf(privateKey, companion['request']) : null }
  // Release 0.4 changes the lock without this companion, which is then lost.
  const more = companion['more'] ? await wrapper.unwrap(companion['more']) : null
  // Without usable JSON, the other fields start empty. The key and the certificate are still there.
  const isJson = more?.[0] === OPENING_BRACE
  const otherFields = isJson ? decode(JSON.parse(Buffer.from(more).toString()) as StoredRecord) : EMPTY
  return { ...otherFields, credentials: credentialsOf({ ...stored, certificateChain }) }
}

/** Writes the form that {@link loadRecord} reads. A record without any key is not written. */
async function saveRecord(file: KeyFile, record: IdentityRecord, wrapper: KeyWrapper): Promise<void> {
  const { credentials, pendingKey } = record
  if (credentials !== null) {
    const otherFields = encode({ ...record, credentials: null })
    const more = await wrapper.wrap(Buffer.from(JSON.stringify(otherFields)))
    await file.save({ ...credentials, companion: { more } }, wrapper)
  } else if (pendingKey !== null) {
    const companion = { request: parseCsr(Buffer.from(pendingKey.csr).toString()).der }
    await file.save({ privateKey: pendingKey.privateKey, certificateChain: null, trustBundle: '', companion }, wrapper)
  }
}

/** Keeps the record in the key file, and the machine's view of the evictions in a second file. */
async function openInDirectory(block: Block): Promise<IdentityFile> {
  const files = filesInHeldDirectory()
  // The directory was checked when it was prepared. It may be a volume that its group can write.
  const file = await openKeyFile(block.pathOf('key'), { files, allowGroupWrite: true })
  const facts = await file.inspect()
  if (facts !== null) block.checkLocked(facts.locked)
  const wrapper = (): KeyWrapper => block.wrapper() ?? clearWrapper
  let record = await loadRecord(file, wrapper()).catch(async (error: unknown) => {
    const formerWrapper = block.formerWrapper()
    if (formerWrapper === null || !(error instanceof IdentityError) || error.code !== 'KEY_FILE_WRONG_KEY') throw error
    // The unlock key is being rotated, and the file still has the former one.
    const loadedRecord = await loadRecord(file, formerWrapper)
    await saveRecord(file, loadedRecord, wrapper())
    block.keyChanged()
    return loadedRecord
  })
  return {
    record: () => record,
    update: async (change) =>
      await block.inTurn(async () => {
        const next = { ...record, ...change(record) }
        await saveRecord(file, next, wrapper())
        record = next
      }),
    openEvictions: async (clusterId) => await openEvictionFile(block.pathOf('evictions'), { clusterId, files }),
    rewrap: async (next) => await saveRecord(file, record, next),
  }
}

/** The state in a store. Each event replaces some of these fields. */
type StoredState = StoredRecord & { readonly evictions?: string }

/** A list that changes nothing is stored only this often, because a store may keep every record. */
const STORE_UNCHANGED_LIST_MS = 3_600_000

export const ONE_PROCESS = 'give each process and each machine its own directory or store'

const storeIsShared = (): IdentityError =>
  new IdentityError('ALREADY_RUNNING', `another process has replaced the identity in this store; ${ONE_PROCESS}`)

/** Whether a write was refused because another process uses the same identity in the store. */
export const isStoreShared = (error: unknown): boolean => errorCodeOf(error) === 'ALREADY_RUNNING'

/**
 * Returns a text that changes with the node's id, its key or its pending key. It is only compared, to notice a write of
 * another process.
 */
function keysIn({ credentials, pendingKey }: IdentityRecord): string {
  const privateKeys = [credentials, pendingKey].map((keyHolder) => keyHolder && base64(keyHolder.privateKey))
  return [credentials?.nodeId, ...privateKeys].join()
}

/** Keeps the machine's view of the evictions in the field `evictions` of the stored state. */
function evictionFileIn(stored: BlockState<StoredState, Partial<StoredState>>, clusterId: ClusterId): EvictionFile {
  const viewIn = ({ evictions }: StoredState): EvictionView | null =>
    evictions === undefined ? null : decodeEvictionView(Buffer.from(evictions, 'base64'), clusterId, systemDigest)
  let savedView = viewIn(stored.state())
  return {
    load: async () => await Promise.resolve(savedView),
    save: async (view) => {
      if (view.sequence === savedView?.sequence && view.validUntil - savedView.validUntil < STORE_UNCHANGED_LIST_MS)
        return
      await stored.commit((state) => {
        // Another process may have stored a newer list. A restored CA has a lower number, but a later expiry.
        const { sequence, validUntil } = viewIn(state) ?? view
        const isOlder = view.sequence < sequence && view.validUntil <= validUntil
        return isOlder ? [] : [{ evictions: base64(encodeEvictionView(view, clusterId, systemDigest)) }]
      })
      savedView = view
    },
  }
}

/** Keeps the record and the machine's view of the evictions as fields of one state in the store. */
async function openInStore(block: Block, hasCa: boolean): Promise<IdentityFile> {
  const stored = await openBlockState<StoredState, Partial<StoredState>>(block, {
    initial: NOTHING_STORED,
    evolve: (state, change) => ({ ...state, ...change }),
    snapshot: (state) => [state],
    create: () => [],
  })
  /** The keys before and after the last change of this process. A write that has failed may still be stored. */
  let knownKeys = [keysIn(decode(stored.state()))]
  const takeOver = async (nodeId?: string): Promise<boolean> => {
    const record = decode(await stored.sync())
    if (nodeId !== undefined && nodeId !== record.credentials?.nodeId) throw storeIsShared()
    if (knownKeys.includes(keysIn(record))) return false
    knownKeys = [keysIn(record)]
    return true
  }
  return {
    record: () => decode(stored.state()),
    update: async (change) => {
      await stored.commit((state) => {
        const record = decode(state)
        const next = { ...record, ...change(record) }
        const keysBefore = keysIn(record)
        const keysAfter = keysIn(next)
        // This change replaces a key. A worker may replace only keys that its own process has seen.
        if (keysBefore !== keysAfter) {
          if (!hasCa && !knownKeys.includes(keysBefore)) throw storeIsShared()
          knownKeys = [keysBefore, keysAfter]
        }
        return [encode(next)]
      })
    },
    // Servers get no `takeOver` and no check of their keys, because the examples up to release 0.10 let them share one
    // identity. Their own CA never takes them for copies of a machine.
    ...(!hasCa && { takeOver }),
    openEvictions: async (clusterId) => await Promise.resolve(evictionFileIn(stored, clusterId)),
    rewrap: stored.rewrap,
  }
}

/** @param hasCa - Whether this is a server with its own CA. Only such servers may share one identity in a store. */
export const openIdentityFile = async (block: Block, hasCa = false): Promise<IdentityFile> =>
  await (block.store === null ? openInDirectory(block) : openInStore(block, hasCa))
