// Stores an identity in a directory, whose lock keeps other processes out. The record is in a key file, and the
// eviction list is in a second file.
//
// A key file holds one private key, its certificates, and named extra fields, which are called companions:
//
// | when                         | private key     | companion                                          |
// | before the first certificate | the pending key | `request`: the certificate request, in DER         |
// | afterwards                   | the current key | `more`: the rest of the record, as encrypted JSON  |
//
// A key wrapper encrypts the key and `more` with the unlock key. Without an unlock key, `clearWrapper` takes its place,
// and encrypts nothing.

import { parseCsr } from '@leastwise/identity/certificate/csr.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { KeyWrapper } from '@leastwise/identity/ports.ts'
import { openEvictionFile } from '@leastwise/mtls/key-file/eviction-file.ts'
import { filesInHeldDirectory } from '@leastwise/mtls/key-file/files.ts'
import { clearWrapper, type KeyFile, openKeyFile } from '@leastwise/mtls/key-file/key-file.ts'
import { credentialsOf } from '@leastwise/protocol/credentials.ts'
import type { Block } from '@leastwise/storage/block/open-block.ts'
import { decodeIdentity, encodeIdentity, type IdentityJson, pendingKeyOf } from './identity-json.ts'
import type { IdentityFile, IdentityRecord } from './identity-record.ts'

const EMPTY_RECORD: IdentityRecord = {
  credentials: null,
  pendingKey: null,
  previous: null,
  formerRoots: [],
  keyLinks: new Uint8Array(),
}
/** The byte `{`, with which the JSON of a record begins. */
const OPENING_BRACE = 0x7b

const currentWrapperOf = (block: Block): KeyWrapper => block.wrapper() ?? clearWrapper

/**
 * Returns the fields in the companion `more`. They are empty if it is missing or unreadable, because the key and the
 * certificate are still usable. That happens after release 0.4 has changed the unlock key.
 */
async function loadOtherFields(more: Uint8Array | undefined, wrapper: KeyWrapper): Promise<IdentityRecord> {
  const jsonBytes = more === undefined ? null : await wrapper.unwrap(more)
  const isJson = jsonBytes?.[0] === OPENING_BRACE
  if (!isJson) return EMPTY_RECORD
  return decodeIdentity(JSON.parse(Buffer.from(jsonBytes).toString()) as IdentityJson)
}

async function loadRecord(keyFile: KeyFile, wrapper: KeyWrapper): Promise<IdentityRecord> {
  const content = await keyFile.load(wrapper)
  if (content === null) return EMPTY_RECORD
  const { privateKey, certificateChain, companion } = content
  if (certificateChain === null) {
    const { request } = companion
    return { ...EMPTY_RECORD, pendingKey: request === undefined ? null : pendingKeyOf(privateKey, request) }
  }
  const otherFields = await loadOtherFields(companion['more'], wrapper)
  return { ...otherFields, credentials: credentialsOf({ ...content, certificateChain }) }
}

/** Replaces the key file. A record without any key is not written. */
async function saveRecord(keyFile: KeyFile, record: IdentityRecord, wrapper: KeyWrapper): Promise<void> {
  const { credentials, pendingKey } = record
  if (credentials !== null) {
    const otherFields = encodeIdentity({ ...record, credentials: null })
    const more = await wrapper.wrap(Buffer.from(JSON.stringify(otherFields)))
    await keyFile.save({ ...credentials, companion: { more } }, wrapper)
  } else if (pendingKey !== null) {
    const { privateKey, csr } = pendingKey
    const request = parseCsr(Buffer.from(csr).toString()).der
    await keyFile.save({ privateKey, certificateChain: null, trustBundle: '', companion: { request } }, wrapper)
  }
}

/** Loads the record. If the application gives a pair of unlock keys, a file with the former key gets the new one. */
async function loadWithEitherKey(block: Block, keyFile: KeyFile): Promise<IdentityRecord> {
  try {
    return await loadRecord(keyFile, currentWrapperOf(block))
  } catch (error) {
    const formerWrapper = block.formerWrapper()
    const isWrongKey = error instanceof IdentityError && error.code === 'KEY_FILE_WRONG_KEY'
    if (formerWrapper === null || !isWrongKey) throw error
    const record = await loadRecord(keyFile, formerWrapper)
    await saveRecord(keyFile, record, currentWrapperOf(block))
    block.keyChanged()
    return record
  }
}

export async function openInDirectory(block: Block): Promise<IdentityFile> {
  const files = filesInHeldDirectory()
  // The block has checked the directory already. It may be a volume that its group can write.
  const keyFile = await openKeyFile(block.pathOf('key'), { files, allowGroupWrite: true })
  const existingFile = await keyFile.inspect()
  if (existingFile === null) block.checkMayCreate()
  // An encrypted file needs an unlock key, and a file that is not encrypted must be opened without one.
  if (existingFile !== null) block.checkLocked(existingFile.locked)
  let record = await loadWithEitherKey(block, keyFile)
  return {
    record: () => record,
    update: async (change) =>
      await block.inTurn(async () => {
        const nextRecord = { ...record, ...change(record) }
        await saveRecord(keyFile, nextRecord, currentWrapperOf(block))
        record = nextRecord
      }),
    openEvictions: async (clusterId) => await openEvictionFile(block.pathOf('evictions'), { clusterId, files }),
    rewrap: async (nextWrapper) => await saveRecord(keyFile, record, nextWrapper),
  }
}
