// Combines the stored states of two processes of one node. Both were verified before they were stored.
//
// Neither state need be newer as a whole. A refresh that has failed halfway has a new root or higher versions, and
// still has the files of the refresh before it.

import { equalBytes } from '@leastwise/base'
import { countIn, namesIn, objectIn, textIn } from '../json/fields.ts'
import type { JsonObject } from '../json/json.ts'
import { readObject } from '../json/read-json.ts'
import { decodeSeen, encodeSeen, type Seen } from './seen.ts'

/** Refreshes that are this close in time count as the same one. */
const SAME_REFRESH_MS = 10_000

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
  const versions = new Map(stored.versions)
  for (const [role, version] of next.versions) versions.set(role, Math.max(version, versions.get(role) ?? 0))
  const { time, files } = timestampInForce(stored) > timestampInForce(next) ? stored : next
  return { root: newer.root, versions, time, files }
}

/**
 * Returns a state with the newest root, versions and files of both. It is `next` if either cannot be read, and null if
 * `stored` has all that already.
 */
export function mergeSeen(stored: Uint8Array, next: Uint8Array): Uint8Array | null {
  if (equalBytes(stored, next)) return null
  try {
    const storedSeen = decodeSeen(stored)
    const merged = merge(storedSeen, decodeSeen(next))
    const isSameTime = Math.abs(merged.time - storedSeen.time) <= SAME_REFRESH_MS
    if (isSameTime && equalBytes(encodeSeen({ ...merged, time: storedSeen.time }), stored)) return null
    return encodeSeen(merged)
  } catch {
    return next
  }
}
