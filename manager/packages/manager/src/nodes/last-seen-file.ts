import { readFile, rm, stat } from 'node:fs/promises'
import { replaceAtomically } from '@leastwise/base/node/replace-atomically.ts'
import { errorCodeOf } from '@leastwise/contract'
import { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'
import { createContentSalt } from '../keys/content-salt.ts'
import { decodePlainData, encodePlainData, readTypedFields } from '../state/log/plain-data.ts'
import type { LastNodeContact } from '../state/nodes/presence-tracker.ts'

// The file is the plain data `[LABEL, boxes]`. Each box is `{ salt, body, tag }`: the host name and time of last
// contact of every node, encrypted with AES-256-GCM. The AES key is derived by HKDF-SHA256 from the manager's node key
// and the salt, with LABEL as the info. Each box has a new salt, so the nonce is zero. Autolock protects and replaces
// the node key, and so also protects this file.

/**
 * The file in which a manager stores the host name and time of last contact of each node. `read` returns null if the
 * file does not exist, and `write(null)` deletes the file.
 */
export interface LastSeenFile {
  /** True for a row in the database of replicas. They all write that row, and each write costs the host. */
  readonly isShared?: boolean
  readonly read: () => Promise<Uint8Array | null>
  /** Replaces the content atomically. */
  readonly write: (bytes: Uint8Array | null) => Promise<void>
}

export interface NodeLastSeen extends LastNodeContact {
  readonly nodeId: string
}

const FILE_FORMAT_LABEL = 'leastwise sightings v1'
const HKDF_INFO = new TextEncoder().encode(FILE_FORMAT_LABEL)
const ZERO_NONCE = new Uint8Array(12)
const KEY_BYTES = 32
/**
 * The size limit for reading the file. The limit is enough for two encrypted copies of a list of 100,000 nodes with the
 * longest host names.
 */
const MAX_LAST_SEEN_FILE_BYTES = 128 * 1024 * 1024
/** The latest timestamp that JavaScript supports. */
const MAX_TIMESTAMP = 8.64e15

export const openLastSeenFile = (path: string): LastSeenFile => ({
  read: async () => {
    try {
      const facts = await stat(path)
      return facts.isFile() && facts.size <= MAX_LAST_SEEN_FILE_BYTES ? await readFile(path) : new Uint8Array(0)
    } catch (error) {
      if (errorCodeOf(error) === 'ENOENT') return null
      throw error
    }
  },
  write: async (bytes) => {
    const temporary = `${path}.new`
    await rm(temporary, { force: true })
    await (bytes === null ? rm(path, { force: true }) : replaceAtomically(path, temporary, [bytes]))
  },
})

function deriveCipher(nodeKey: Uint8Array, salt: Uint8Array): ReturnType<typeof nodeCipherSuite.aead> {
  const key = nodeCipherSuite.hkdf(nodeKey, salt, HKDF_INFO, KEY_BYTES)
  const cipher = nodeCipherSuite.aead(key)
  key.fill(0)
  return cipher
}

/** Encrypts the host names and contact times, so that each of the given node keys can decrypt the result. */
export function encryptLastSeenRecords(
  sightings: readonly NodeLastSeen[],
  nodeKeys: readonly Uint8Array[],
): Uint8Array {
  const plain = encodePlainData(sightings)
  const boxes = nodeKeys.map((nodeKey) => {
    const salt = createContentSalt(nodeKey, plain)
    return { salt, ...deriveCipher(nodeKey, salt).seal(ZERO_NONCE, HKDF_INFO, plain) }
  })
  return encodePlainData([FILE_FORMAT_LABEL, boxes])
}

const arrayOrEmpty = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : [])

function parseLastSeenRecord(value: unknown): readonly NodeLastSeen[] {
  const { nodeId, host, heardAt, takesNoTasks } = Object(value) as Readonly<Record<string, unknown>>
  const isHost = host === null || typeof host === 'string'
  const isTime = heardAt === null || (typeof heardAt === 'number' && Math.abs(heardAt) <= MAX_TIMESTAMP)
  return typeof nodeId === 'string' && isHost && isTime
    ? [{ nodeId, host, heardAt, ...(takesNoTasks === true ? { takesNoTasks } : {}) }]
    : []
}

/**
 * Decrypts the host names and contact times in a file. The result is empty if the file is damaged, or if the node key
 * cannot decrypt the file. The key does not match if an older release has replaced it without updating the file.
 */
export function decryptLastSeenRecords(bytes: Uint8Array, nodeKey: Uint8Array): readonly NodeLastSeen[] {
  try {
    const [label, boxes] = arrayOrEmpty(decodePlainData(bytes))
    for (const each of label === FILE_FORMAT_LABEL ? arrayOrEmpty(boxes) : []) {
      const box = readTypedFields(each, { salt: 'bytes', body: 'bytes', tag: 'bytes' })
      const plain = box === null ? null : deriveCipher(nodeKey, box.salt).open(ZERO_NONCE, HKDF_INFO, box.body, box.tag)
      if (plain !== null) return arrayOrEmpty(decodePlainData(plain)).flatMap(parseLastSeenRecord)
    }
  } catch {
    // The error is ignored. The manager works without the saved host names and contact times, and collects this data
    // again.
  }
  return []
}
