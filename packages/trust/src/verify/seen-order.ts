// Tells which of two stored states of a node knows newer metadata. Both were verified before they were stored.

import { countIn, objectIn } from '../json/fields.ts'
import { readObject } from '../json/read-json.ts'
import { decodeSeen, type Seen } from './seen.ts'

const versionOf = (file: Uint8Array): number => countIn(objectIn(readObject(file).members, 'signed'), 'version', 0)

/** A refresh that has failed halfway has raised some versions, and still has the files of the refresh before it. */
function progressOf({ versions, files }: Seen): readonly number[] {
  const timestampInForce = files.get('timestamp')
  return [
    versions.get('timestamp') ?? 0,
    versions.get('snapshot') ?? 0,
    timestampInForce === undefined ? 0 : versionOf(timestampInForce),
  ]
}

/** Whether a node would forget newer metadata if `next` replaced `stored`. It is false if either cannot be read. */
export function wouldForget(stored: Uint8Array, next: Uint8Array): boolean {
  try {
    const [storedSeen, nextSeen] = [decodeSeen(stored), decodeSeen(next)]
    // A new root may let the other versions begin again, so it decides alone.
    const rootLead = versionOf(storedSeen.root) - versionOf(nextSeen.root)
    if (rootLead !== 0) return rootLead > 0
    const nextProgress = progressOf(nextSeen)
    return progressOf(storedSeen).some((version, place) => version > (nextProgress[place] ?? 0))
  } catch {
    return false
  }
}
