import { nodeCipherSuite, systemRandom } from '@leastwise/raftlog/node'
import type { EtcdClient, KeyRange } from '@leastwise/raftlog-etcd'
import { codeOf } from '../../../errors.ts'
import { decodePlain, encodePlain } from '../../../storage/plain-data.ts'

// The keys beside the log, all below `/leastwise-replicas/`:
// - `claim/cluster`: the id of the cluster.
// - `claim/keys/ID`: the ids of cluster and manager and the pin of the data key, sealed under one unlock key.
// - `claim/stopped`: a decimal number, written by a replica that saw a rollback.
// - `present/REPLICA`: the nodes that are connected to one replica, sealed under the manager's key.
// - `asks/REPLICA/ID` and `output/ID/NUMBER`: one read of a task's output.
// - `sightings`: the content of a manager's sightings file.
//
// A sealed row is salt(32) ‖ tag(16) ‖ plain data under AES-256-GCM. Its key is HKDF-SHA256 of a secret and the salt,
// with LABEL and the row's key as the info. Each row has a new salt, so the nonce is zero.

const LABEL = 'leastwise replica row v1 '
const NONCE = new Uint8Array(12)
const SALT_BYTES = 32
const BODY_AT = SALT_BYTES + 16

export const keyOf = (path: string): string => `/leastwise-replicas/${path}`

/** All keys below a path. '0' is the character after '/'. */
export const folderOf = (path: string): Required<KeyRange> => ({ key: keyOf(`${path}/`), end: keyOf(`${path}0`) })

function cipherOf(secret: Uint8Array, salt: Uint8Array, key: string): ReturnType<typeof nodeCipherSuite.aead> {
  const derived = nodeCipherSuite.hkdf(secret, salt, Buffer.from(LABEL + key), 32)
  const cipher = nodeCipherSuite.aead(derived)
  derived.fill(0)
  return cipher
}

/** Encrypts plain data for the row with this key. */
export function sealRow(secret: Uint8Array, key: string, data: unknown): Uint8Array {
  const salt = systemRandom.bytes(SALT_BYTES)
  const { body, tag } = cipherOf(secret, salt, key).seal(NONCE, salt, encodePlain(data))
  return Buffer.concat([salt, tag, body])
}

/** Returns the data of a row, or null if the row was not encrypted with this secret for this key. */
export function openRow(secret: Uint8Array, key: string, value: Uint8Array): unknown {
  if (value.length < BODY_AT) return null
  const [salt, tag] = [value.subarray(0, SALT_BYTES), value.subarray(SALT_BYTES, BODY_AT)]
  const plain = cipherOf(secret, salt, key).open(NONCE, salt, value.subarray(BODY_AT), tag)
  return plain === null ? null : decodePlain(plain)
}

/** The values of rows, by key. */
export type Rows = ReadonlyMap<string, Uint8Array>

export async function readRows(client: EtcdClient, range: KeyRange, signal: AbortSignal): Promise<Rows> {
  return new Map((await client.range(range, { signal })).kvs.map(({ key, value }) => [key, value]))
}

/** Yields the rows of a range at once and after each change. It continues after a compaction. */
export async function* followRows(
  client: EtcdClient,
  range: KeyRange,
  signal: AbortSignal,
): AsyncGenerator<Rows, never, void> {
  for (;;) {
    const { kvs, revision } = await client.range(range, { signal })
    const rows = new Map(kvs.map(({ key, value }) => [key, value]))
    yield rows
    try {
      for await (const { events } of client.watch(range, revision + 1n, { signal })) {
        for (const { kind, key, value } of events)
          if (kind === 'put') rows.set(key, value)
          else rows.delete(key)
        yield rows
      }
    } catch (error) {
      if (codeOf(error) !== 'ETCD_COMPACTED') throw error
    }
  }
}
