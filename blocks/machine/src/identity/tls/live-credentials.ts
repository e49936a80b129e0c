// Holds the certificate and the roots that an open identity uses, and keeps TLS and the storage in step with them.
// A new certificate is stored before its first use. New roots apply at once, even if they cannot be stored.
//
// The roots come from the signed eviction lists. In a root rotation, a machine passes through these states:
//
// | state                                | `nextRoot`   | `hasNewestRoot` | `adoptedRoot` |
// | no rotation runs                     | null         | true            | null          |
// | a list has announced the new root    | the new root | false           | null          |
// | the certificate is from the new root | the new root | true            | the new root  |

import { createSerialQueue } from '@leastwise/base'
import { createTrigger, type Trigger } from '@leastwise/membership/renewal/trigger.ts'
import type { Credentials } from '@leastwise/protocol/credentials.ts'
import type { IdentityEvictions } from '../evictions/identity-evictions.ts'
import { leadsTo, replacedRoots } from '../evictions/identity-roots.ts'
import type { IdentityFile } from '../stored/identity-file.ts'
import type { IdentityTls } from './identity-tls.ts'

/** The certificate and the roots that an open identity uses. */
export interface LiveCredentials {
  readonly current: () => Credentials
  /** Returns the new root of a running rotation, or null. */
  readonly nextRoot: () => string | null
  /** Whether the certificate is from the root that issues now. */
  readonly hasNewestRoot: () => boolean
  /** Returns the new root of a running rotation if the certificate is from it, and otherwise null. */
  readonly adoptedRoot: () => string | null
  /** Wakes its waiter when the result of `adoptedRoot` changes. */
  readonly rootChanged: Trigger
  /** Takes over the roots of the newest list, and stores them. */
  readonly followRoots: () => Promise<void>
  /**
   * Uses the stored certificate, as a restart would, if another process with the same store has renewed it. Returns
   * whether that was the case.
   */
  readonly takeOver: () => Promise<boolean>
  /**
   * Switches to another stored certificate, with the current roots. Nothing is stored. A node uses its previous
   * certificate in this way while the last one is not valid yet.
   */
  readonly fallBackTo: (previous: Credentials) => void
  /** Stores a new certificate with the current roots, and then uses it. */
  readonly replace: (issued: Credentials, keyLinks: Uint8Array) => Promise<void>
}

export function createLiveCredentials(
  first: Credentials,
  tls: IdentityTls,
  file: IdentityFile,
  evictions: IdentityEvictions,
): LiveCredentials {
  // A new certificate and new roots may arrive together.
  const inTurn = createSerialQueue()
  const rootChanged = createTrigger()
  let current = first
  let nextRoot: string | null = null
  let hasNewestRoot = true
  // False while the roots in use differ from the stored ones. `followRoots` then tries to store them.
  let isRootStored = true

  const adoptedRoot = (): string | null => (hasNewestRoot ? nextRoot : null)
  /** Puts these credentials to use in TLS, and wakes the job that confirms a new root to the CA. */
  const switchTo = (credentials: Credentials, listedNextRoot: string | null): void => {
    const formerAdoptedRoot = adoptedRoot()
    if (credentials !== current) tls.update(credentials)
    current = credentials
    nextRoot = listedNextRoot
    // `leadsTo` verifies the chain of the certificate against the given roots.
    hasNewestRoot = leadsTo(current, nextRoot ?? current.trustBundle)
    if (formerAdoptedRoot !== adoptedRoot()) rootChanged.request()
  }
  /** The roots apply before they are stored, so that a full disk does not keep an old root trusted. */
  const followRoots = async (): Promise<void> =>
    await inTurn(async () => {
      const { trustBundle, nextRoot: listedNextRoot } = await evictions.rootsFor(current)
      // Changed roots clear this flag until their write succeeds. So the next call repeats a failed write.
      isRootStored &&= trustBundle === current.trustBundle
      if (trustBundle !== current.trustBundle) switchTo({ ...current, trustBundle }, listedNextRoot)
      else if (listedNextRoot !== nextRoot) switchTo(current, listedNextRoot)
      if (isRootStored) return
      await file.update(({ credentials, formerRoots }) => {
        // The application's options may still name a dropped root. It is remembered, so that a later join does not
        // trust it.
        const droppedRoots = replacedRoots(credentials?.trustBundle ?? trustBundle, trustBundle)
        return { credentials: current, formerRoots: [...formerRoots, ...droppedRoots] }
      })
      isRootStored = true
    })

  return {
    current: () => current,
    nextRoot: () => nextRoot,
    hasNewestRoot: () => hasNewestRoot,
    adoptedRoot,
    rootChanged,
    followRoots,
    takeOver: () =>
      inTurn(async () => {
        // A directory has no `takeOver`, because its lock keeps other processes out. Nor has a server with its own CA.
        const hasChanged = await file.takeOver?.(current.nodeId)
        const storedCredentials = hasChanged === true ? file.record().credentials : null
        if (storedCredentials === null || storedCredentials.serial === current.serial) return false
        const { trustBundle, nextRoot: listedNextRoot } = await evictions.rootsFor(storedCredentials)
        isRootStored = trustBundle === storedCredentials.trustBundle
        switchTo({ ...storedCredentials, trustBundle }, listedNextRoot)
        return true
      }),
    fallBackTo: (previous) => switchTo({ ...previous, trustBundle: current.trustBundle }, nextRoot),
    replace: (issued, keyLinks) =>
      inTurn(async () => {
        const credentials = { ...issued, trustBundle: current.trustBundle }
        // `previous` is kept for `fallBackTo`.
        await file.update(() => ({ credentials, pendingKey: null, previous: current, keyLinks }))
        switchTo(credentials, nextRoot)
      }),
  }
}
