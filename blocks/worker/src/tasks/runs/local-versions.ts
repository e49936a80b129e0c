// Decides which version of a secret counts as newer in the hold, a worker's memory of its values.
//
// The hold refuses a value with a lower version than its own, because that comes from a restored server. But the next
// `put` must count, even if a wrong clock or a dishonest server has made the held version far too high. So the hold
// gets local numbers: one falls when the server's version falls, and exceeds all others when that version rises again.

import type { AssignmentSet } from '@leastwise/secrets/assignments/assignment-set.ts'
import type { SentTask } from '@leastwise/secrets/wire/answer.ts'

/** It leaves room for lower numbers. No server's version goes into a local one, so these cannot overflow. */
const FIRST_LOCAL_VERSION = 2 ** 32

interface Versions {
  readonly serverVersion: number
  readonly localVersion: number
}

const NEVER_SENT: Versions = { serverVersion: -1, localVersion: 0 }

/** Returns a function that replaces the versions in a set by local ones. It must get each set, in order. */
export function createRenumbering(): (set: AssignmentSet<SentTask>) => AssignmentSet<SentTask> {
  let versionsBySecret = new Map<string, Versions>()
  let highestLocalVersion = FIRST_LOCAL_VERSION

  const toLocalVersion = (serverVersion: number, last = NEVER_SENT): number => {
    if (serverVersion === last.serverVersion) return last.localVersion
    if (serverVersion < last.serverVersion) return last.localVersion - 1
    highestLocalVersion += 1
    return highestLocalVersion
  }
  return (set) => {
    const lastVersions = versionsBySecret
    if (set.type === 'complete') versionsBySecret = new Map()
    const changes = set.changes.map((change) => {
      if (change.action === 'remove' && change.item.kind === 'secret') versionsBySecret.delete(change.item.id)
      if (change.action !== 'update' || change.item.kind !== 'secret') return change
      const { id, valueVersion: serverVersion = 1 } = change.item.secret
      const localVersion = toLocalVersion(serverVersion, lastVersions.get(id))
      versionsBySecret.set(id, { serverVersion, localVersion })
      const secret = { ...change.item.secret, valueVersion: localVersion }
      return { ...change, item: { ...change.item, secret } }
    })
    return { ...set, changes }
  }
}
