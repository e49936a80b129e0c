// Stores an identity in a store, which is the application's database. The record and the eviction list are fields of
// one state.
//
// A store has no lock, so two processes may open the same identity by mistake. If both renewed a worker's certificate,
// the CA would take one of them for a copied machine. So a worker replaces only keys that its own process has seen.

import { errorCodeOf } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import type { ClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { EvictionView } from '@leastwise/membership/eviction/eviction-view.ts'
import { decodeEvictionView, encodeEvictionView } from '@leastwise/membership/eviction/view-codec.ts'
import type { EvictionFile } from '@leastwise/mtls/key-file/eviction-file.ts'
import type { Block } from '@leastwise/storage/block/open-block.ts'
import { openBlockState } from '@leastwise/storage/state/block-state.ts'
import type { BlockState } from '@leastwise/storage/state/commits/state-types.ts'
import { decodeIdentity, encodeIdentity, type IdentityJson, toBase64 } from './identity-json.ts'
import type { IdentityFile, IdentityRecord } from './identity-record.ts'

interface StoredFields extends IdentityJson {
  /** The machine's eviction list, in base64. */
  readonly evictions?: string
}

/** Each event of this state replaces some of its fields. */
type StoredIdentity = BlockState<StoredFields, Partial<StoredFields>>

/** A list in which only the expiry has changed is stored at most this often, because a store may keep every record. */
const STORE_UNCHANGED_LIST_MS = 3_600_000

/** The remedy in each message about two processes with one identity. */
export const ONE_PROCESS = 'give each process and each machine its own directory or store'

const sharedStoreError = (): IdentityError =>
  new IdentityError('ALREADY_RUNNING', `another process has replaced the identity in this store; ${ONE_PROCESS}`)

/** Whether a write was refused because another process uses the same identity in the store. */
export const isOtherWriterError = (error: unknown): boolean => errorCodeOf(error) === 'ALREADY_RUNNING'

async function openStoredIdentity(block: Block): Promise<StoredIdentity> {
  return await openBlockState<StoredFields, Partial<StoredFields>>(block, {
    initial: { credentials: null, pendingKey: null, previous: null, formerRoots: [] },
    evolve: (fields, changedFields) => ({ ...fields, ...changedFields }),
    snapshot: (fields) => [fields],
    create: () => [],
  })
}

/** A restored CA signs lists with lower numbers. Such a list is not older, which its later expiry shows. */
const isOlderList = (list: EvictionView, other: EvictionView): boolean =>
  list.sequence < other.sequence && list.validUntil <= other.validUntil

const isNearlySameList = (list: EvictionView, saved: EvictionView): boolean =>
  list.sequence === saved.sequence && list.validUntil - saved.validUntil < STORE_UNCHANGED_LIST_MS

function evictionFileIn(stored: StoredIdentity, clusterId: ClusterId): EvictionFile {
  const listIn = ({ evictions }: StoredFields): EvictionView | null =>
    evictions === undefined ? null : decodeEvictionView(Buffer.from(evictions, 'base64'), clusterId, systemDigest)
  let savedList = listIn(stored.state())
  return {
    load: async () => savedList,
    save: async (list) => {
      if (savedList !== null && isNearlySameList(list, savedList)) return
      await stored.commit((fields) => {
        // Another process may have stored a newer list. The commit then has no events.
        const storedList = listIn(fields)
        if (storedList !== null && isOlderList(list, storedList)) return []
        return [{ evictions: toBase64(encodeEvictionView(list, clusterId, systemDigest)) }]
      })
      savedList = list
    },
  }
}

/** Gets the newest stored record and its replacement, before the write. It throws to refuse that write. */
type BeforeUpdate = (record: IdentityRecord, nextRecord: IdentityRecord) => void

function identityFileIn(stored: StoredIdentity, beforeUpdate?: BeforeUpdate): IdentityFile {
  return {
    record: () => decodeIdentity(stored.state()),
    update: async (change) => {
      await stored.commit((fields) => {
        const record = decodeIdentity(fields)
        const nextRecord = { ...record, ...change(record) }
        beforeUpdate?.(record, nextRecord)
        return [encodeIdentity(nextRecord)]
      })
    },
    openEvictions: async (clusterId) => evictionFileIn(stored, clusterId),
    rewrap: stored.rewrap,
  }
}

/** Returns a text that changes with the node's id, its key or its pending key. It is only used for comparisons. */
function keysIn({ credentials, pendingKey }: IdentityRecord): string {
  const currentKeyText = credentials && toBase64(credentials.privateKey)
  const pendingKeyText = pendingKey && toBase64(pendingKey.privateKey)
  return [credentials?.nodeId, currentKeyText, pendingKeyText].join()
}

/** Opens the identity of a worker, which refuses to replace the keys of another process. */
export async function openWorkerInStore(block: Block): Promise<IdentityFile> {
  const stored = await openStoredIdentity(block)
  /** The keys that the store may hold if no other process has written. */
  let knownKeys = [keysIn(decodeIdentity(stored.state()))]

  const protectForeignKeys: BeforeUpdate = (record, nextRecord) => {
    const storedKeys = keysIn(record)
    const nextKeys = keysIn(nextRecord)
    // A change of other fields harms no key, so any process may make it.
    if (storedKeys === nextKeys) return
    if (!knownKeys.includes(storedKeys)) throw sharedStoreError()
    // If the write fails, it may be stored or not. So both results count as known.
    knownKeys = [storedKeys, nextKeys]
  }
  const takeOver = async (nodeId?: string): Promise<boolean> => {
    const record = decodeIdentity(await stored.sync())
    if (nodeId !== undefined && nodeId !== record.credentials?.nodeId) throw sharedStoreError()
    const storedKeys = keysIn(record)
    if (knownKeys.includes(storedKeys)) return false
    knownKeys = [storedKeys]
    return true
  }
  return { ...identityFileIn(stored, protectForeignKeys), takeOver }
}

/**
 * Opens the identity of a server that has its own CA. Such servers may replace each other's keys, because the examples
 * up to release 0.10 let them share one identity. Their own CA never takes them for copies of a machine.
 */
export async function openServerInStore(block: Block): Promise<IdentityFile> {
  return identityFileIn(await openStoredIdentity(block))
}
