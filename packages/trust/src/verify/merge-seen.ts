// Combines the stored states of two processes of one node. Both were verified before they were stored.
//
// Neither state need be newer as a whole. A refresh that has failed halfway has a new root or higher versions, and
// still has the files of the refresh before it.

import { countIn, namesIn, objectIn, textIn } from '../json/fields.ts'
import type { JsonObject } from '../json/json.ts'
import { readObject } from '../json/read-json.ts'
import { decodeSeen, encodeSeen, type Seen } from './seen.ts'

const signedPartOf = (file: Uint8Array): JsonObject => objectIn(readObject(file).members, 'signed')
const versionOf = (file: Uint8Array): number => countIn(signedPartOf(file), 'version', 0)

/** Files with a higher version than the newest one are from before the versions began again, and count as 0. */
function timestampInForce({ versions, files }: Seen): number {
  const timestamp = files.get('timestamp')
  const version = timestamp === undefined ? 0 : versionOf(timestamp)
  return version > (versions.get('timestamp') ?? 0) ? 0 : version
}

function publicKeysOf(root: Uint8Array, role: string): readonly string[] {
  const signed = signedPartOf(root)
  const keyIds = namesIn(objectIn(objectIn(signed, 'roles'), role), 'keyids')
  return keyIds.map((id) => textIn(objectIn(objectIn(objectIn(signed, 'keys'), id), 'keyval'), 'public'))
}

/** The versions begin again under a root that drops a key of these roles. A root between the two may have done so. */
function continuesVersions(olderRoot: Uint8Array, newerRoot: Uint8Array): boolean {
  if (versionOf(newerRoot) > versionOf(olderRoot) + 1) return false
  return ['timestamp', 'snapshot'].every((role) => {
    const keptKeys = publicKeysOf(newerRoot, role)
    return publicKeysOf(olderRoot, role).every((key) => keptKeys.includes(key))
  })
}

function merge(stored: Seen, next: Seen): Seen {
  const [older, newer] = versionOf(stored.root) > versionOf(next.root) ? [next, stored] : [stored, next]
  if (!continuesVersions(older.root, newer.root)) return newer
  const versions = new Map(next.versions)
  for (const [role, version] of stored.versions) versions.set(role, Math.max(version, versions.get(role) ?? 0))
  const { time, files } = timestampInForce(stored) > timestampInForce(next) ? stored : next
  return { root: newer.root, versions, time, files }
}

/** Returns a state with the newest root, versions and files of both. It is `next` if either cannot be read. */
export function mergeSeen(stored: Uint8Array, next: Uint8Array): Uint8Array {
  try {
    return encodeSeen(merge(decodeSeen(stored), decodeSeen(next)))
  } catch {
    return next
  }
}
