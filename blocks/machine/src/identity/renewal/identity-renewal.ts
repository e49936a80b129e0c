// Decides when a machine renews its certificate. An attempt chooses the next key, sends its CSR, and stores the new
// certificate, in `renewal-attempt.ts`. The renewer is the loop that runs one attempt at a time. It has three triggers:
//
// 1. The time that `renewal-schedule.ts` has planned has come, or the pause after a failure is over.
// 2. That time is near, and a worker is between two polls for its tasks. Its connection is then free for the request,
//    which saves a TLS handshake.
// 3. The certificate is outdated, because the node's role or the CA's root has changed. A machine learns of both from
//    the CA's eviction list.

import type { Clock } from '@leastwise/base'
import { waitAtMost } from '@leastwise/base/node/clock.ts'
import type { Validity } from '@leastwise/identity/certificate/validity.ts'
import type { RenewalState } from '@leastwise/membership/renewal/renewal.ts'
import { createRenewer, type Renewer } from '@leastwise/mtls/key-file/renewer.ts'
import type { Credentials } from '@leastwise/protocol/credentials.ts'
import { isOtherWriterError } from '../stored/identity-file.ts'
import { type Attempts, createAttempts, mustRenewAtOnce, type RenewalParts } from './renewal-attempt.ts'
import { pauseOfExpiredNode, spacingClockOf } from './renewal-pauses.ts'

/** A renewal comes at most this much before its planned time. A poll with heartbeats lasts two minutes. */
const MAX_LEAD_MS = 125_000
/** The lead is at most this part of the planned pause. So the backoff of a machine with a wrong clock still works. */
const MAX_LEAD_PART = 0.1
/** A slow CA must not hold back the next poll, which brings tasks and evictions. */
const MAX_WAIT_MS = 250

interface EarlyRenewal {
  /** Follows the schedule of the renewer. */
  readonly onState: (state: RenewalState) => void
  /** Calls `renewNow` if the planned time is near. It never rejects, because the renewer reports a failure. */
  readonly renewIfDueSoon: (renewNow: () => Promise<void>) => Promise<void>
}

/** Returns the time from which the planned renewal may take place. */
function earliestTimeOf({ nextRenewalAt, attempts }: RenewalState, certificate: Validity, now: number): number {
  // An attempt is running, or a retry waits for its backoff.
  if (nextRenewalAt === null || attempts > 0) return Infinity
  const leadMs = Math.min(MAX_LEAD_MS, MAX_LEAD_PART * (nextRenewalAt - now))
  // The manual promises that no certificate is renewed in the first half of its lifetime.
  const halfTime = (certificate.notBefore + certificate.notAfter) / 2
  return Math.max(nextRenewalAt - leadMs, halfTime)
}

/**
 * Trigger 2. A worker's poll occupies its connection, so a renewal would need a handshake of its own. Between two
 * polls, that connection is free. So if the renewal could become due during the next poll, the worker renews before it
 * starts that poll. The renewer's timer stays, for all other cases.
 */
export function createEarlyRenewal(clock: Clock, current: () => Validity): EarlyRenewal {
  let earliestAt = Infinity
  let plannedAt = Infinity
  return {
    onState: (state) => {
      earliestAt = earliestTimeOf(state, current(), clock.now())
      plannedAt = state.nextRenewalAt ?? Infinity
    },
    renewIfDueSoon: async (renewNow) => {
      const now = clock.now()
      // A later time means that the clock has jumped, and the timer handles that. If an application's test has faked
      // the date, a renewal would bring a certificate from the future, which TLS refuses.
      if (now < earliestAt || now > plannedAt) return
      // A second request before the attempt has begun would cause a second renewal.
      earliestAt = Infinity
      await waitAtMost(renewNow(), MAX_WAIT_MS).catch(() => undefined)
    },
  }
}

/**
 * Trigger 3. Returns the function that the identity calls for each new eviction list. Each list brings the CA's roots,
 * and may show that the machine's certificate is outdated. The machine then renews at once.
 *
 * Such a list can arrive in three situations, and none of them loses a renewal:
 *
 * - No attempt is running. The list starts one.
 * - An attempt is running, and fails. The renewer repeats it after a pause.
 * - An attempt is running, and succeeds. Its certificate may be older than the list, so the list is handled again.
 */
function followLists(parts: RenewalParts, renewer: Renewer<Credentials>, attempts: Attempts): () => Promise<void> {
  const { credentials, evictions } = parts

  // Each change at the CA starts only one attempt, so that further calls do not cut the pause after a failure short.
  // A change is a list with a new number, or the new root of a rotation.
  let lastHandledChange = ''
  const renewIfOutdated = (): void => {
    const change = `${evictions.held.view.sequence} ${credentials.nextRoot()}`
    if (attempts.isRunning() || change === lastHandledChange || !mustRenewAtOnce(parts)) return
    lastHandledChange = change
    void renewer.renewNow()
  }

  const handleList = async (): Promise<void> => {
    try {
      // This stores the roots that the list has brought.
      await credentials.followRoots()
    } catch (error) {
      if (!isOtherWriterError(error)) throw error
      // Another process uses this identity by mistake, and has written first. An attempt begins by loading that state.
      if (!attempts.isRunning()) void renewer.renewNow()
    } finally {
      // A needed renewal begins even if the roots could not be stored, and tries to store them again. `renewNow` only
      // asks for the next attempt, so a second call here shares it with the call above.
      renewIfOutdated()
    }
  }

  // An attempt calls this listener while it is still running, when `renewIfOutdated` would do nothing. So the listener
  // waits for the next turn of the event loop.
  attempts.onSuccess(() => {
    setImmediate(() => {
      if (!parts.closed.aborted) handleList().catch(parts.report)
    })
  })

  return handleList
}

/** Connects an attempt with its three triggers. Nothing runs before the caller starts `renewer`. */
export function createIdentityRenewal(parts: RenewalParts): IdentityRenewal {
  const { credentials, clock } = parts
  const attempts = createAttempts(parts)
  const earlyRenewal = createEarlyRenewal(clock, credentials.current)

  // Trigger 1 is the renewer's own timer.
  const renewer = createRenewer({
    renew: attempts.run,
    current: credentials.current,
    clock,
    jitter: Math.random,
    // A node whose certificate has expired can still renew for a limited time, so it retries within 20 seconds.
    shortPauseMs: () => pauseOfExpiredNode(parts, attempts.isEvicted),
    // Trigger 2 needs to know each planned time.
    onState: earlyRenewal.onState,
    // Trigger 3 is also tested whenever the timer wakes.
    isNeeded: () => mustRenewAtOnce(parts),
    // Triggers 2 and 3 wait briefly after the last attempt, so that they cannot flood the CA. This clock times that.
    spacingClock: spacingClockOf(clock),
  })

  // Trigger 2: the worker calls this between two polls.
  const renewIfDueSoon = async (): Promise<void> => await earlyRenewal.renewIfDueSoon(renewer.renewNow)

  // Trigger 3: the identity calls this for each new eviction list. It stores the list's roots, and starts an attempt if
  // the certificate is outdated.
  const onEvictionList = followLists(parts, renewer, attempts)

  return { renewer, renewIfDueSoon, onEvictionList, isEvicted: attempts.isEvicted }
}

export interface IdentityRenewal extends Pick<Attempts, 'isEvicted'> {
  readonly renewer: Renewer<Credentials>
  /** Never rejects, because the renewer reports a failure. */
  readonly renewIfDueSoon: () => Promise<void>
  readonly onEvictionList: () => Promise<void>
}
