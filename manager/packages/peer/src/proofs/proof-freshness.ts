import { type Clock, readMonotonic } from '@leastwise/base'
import { ClusterError } from '@leastwise/contract'
import { EMPTY_CONTENT_DIGEST, type ProofClaims } from './proof-format.ts'
import { createReplayGuard, PROOF_LIFETIME_MS, type ProofUse, replayedProofError } from './replay-guard.ts'

// Limit: time by which a proof is dated ahead. Beyond it: `PROOF_EXPIRED`.
export const MAX_CLOCK_AHEAD_MS = 5000
/** A proxy such as nginx receives a whole upload before it passes the request on. The proof ages in that time. */
// Limit: age of a proof for a request with a body. Allowed: `MAX_UPLOAD_AGE_MS` unless lowered.
// Beyond it: `PROOF_EXPIRED`.
export const MAX_UPLOAD_AGE_MS = 900_000

// Limit: step back of a verifier's clock for which it remembers used proofs. Beyond it: `PROOF_REPLAYED`.
export const MAX_REMEMBERED_STEP_MS = 900_000

const METHODS_WITH_BODY: ReadonlySet<string> = new Set(['PATCH', 'POST', 'PUT'])

/** Whether the proof is for a request with a body. Only signed claims decide this, so a proxy cannot change it. */
export const isUploadProof = ({ bsh, htm }: ProofClaims): boolean =>
  bsh === undefined ? METHODS_WITH_BODY.has(htm) : bsh !== EMPTY_CONTENT_DIGEST

/** A proof with the times against which it is checked. All times are by the manager's clock. */
export interface DatedProof extends ProofUse {
  readonly isUpload: boolean
  readonly maxAgeMs: number
  /** The time at which the verifier started. */
  readonly startedAt: number
  /** Returns when the proof was made by the verifier's monotonic clock; null if the proof has no ticket for it. */
  readonly dateByTicket?: () => number | null
}

/**
 * Whether the request may have waited for the start of the verifier. An earlier process may have accepted its proof, so
 * the proof is refused. But a new proof would be accepted, and so the signer must not take the refusal for a removal.
 */
export const hasWaitedForStart = ({ madeAt, maxAgeMs, startedAt }: DatedProof, now: number): boolean =>
  madeAt < startedAt && madeAt >= now - MAX_UPLOAD_AGE_MS && startedAt >= now - maxAgeMs

/** Accepts each proof only while it is new, and only once. */
export interface FreshnessGuard {
  /**
   * Returns when the proof was made, by the verifier's clock.
   *
   * @throws ClusterError `PROOF_EXPIRED`, `PROOF_TIME_UNKNOWN`
   */
  readonly checkTime: (proof: DatedProof) => number
  /** Whether the proof was certainly used. */
  readonly wasUsed: (proof: DatedProof) => boolean
  /** Marks the proof as used. @throws ClusterError `PROOF_REPLAYED` */
  readonly take: (proof: DatedProof) => void
}

/** @param isTimeKnown - Returns false while the clock has not been compared with that of a manager. */
export function createFreshnessGuard(
  clock: Pick<Clock, 'monotonic' | 'now'>,
  isTimeKnown: () => boolean,
): FreshnessGuard {
  const recent = createReplayGuard()
  // Uploads have a second guard with a longer memory. If that one overflows, only late uploads are affected.
  const uploads = createReplayGuard({ lifetimeMs: MAX_UPLOAD_AGE_MS })
  // After a step back of the clock, new proofs have the times of used ones. This guard tells them apart.
  const earlier = createReplayGuard({
    share: 2000,
    leastShare: 8,
    total: 50_000,
    lifetimeMs: MAX_REMEMBERED_STEP_MS + PROOF_LIFETIME_MS,
  })
  const [ofUploads, ofOthers] = [
    [recent, earlier, uploads],
    [recent, earlier],
  ]
  const guardsOf = ({ isUpload }: DatedProof) => (isUpload ? ofUploads : ofOthers)

  const wrongTimeError = (problem: string): ClusterError =>
    isTimeKnown()
      ? new ClusterError('PROOF_EXPIRED', `the proof ${problem}`)
      : new ClusterError(
          'PROOF_TIME_UNKNOWN',
          "the time of the proof does not fit this machine's clock, and no manager has told the time; correct the clock, or see that a manager runs",
        )

  const isNewByClock = ({ madeAt, maxAgeMs, startedAt }: DatedProof, now: number): boolean =>
    madeAt >= now - maxAgeMs && madeAt >= startedAt
  /** Returns the monotonic time of a proof that is new by its ticket, and null for any other proof. */
  const dateIfNew = ({ dateByTicket, maxAgeMs }: DatedProof): number | null => {
    const at = dateByTicket?.() ?? null
    const ageMs = readMonotonic(clock) - (at ?? -Infinity)
    return ageMs <= maxAgeMs && ageMs >= -MAX_CLOCK_AHEAD_MS ? at : null
  }
  const wasUsed: FreshnessGuard['wasUsed'] = (proof) => guardsOf(proof).some((guard) => guard.has(proof))

  return {
    wasUsed,
    checkTime: (proof) => {
      const { madeAt, maxAgeMs } = proof
      const now = clock.now()
      // No ticket makes up for this. The next process could accept the proof again, when its time has come.
      if (madeAt > now + MAX_CLOCK_AHEAD_MS) throw wrongTimeError('is dated ahead; compare the clocks of the machines')
      if (isNewByClock(proof, now)) return madeAt
      const byTicket = dateIfNew(proof)
      if (byTicket !== null) return now - (readMonotonic(clock) - byTicket)
      if (madeAt < now - maxAgeMs)
        throw wrongTimeError(`is older than ${maxAgeMs / 1000} seconds; make it right before the request`)
      throw new ClusterError('PROOF_EXPIRED', 'the proof is from before the start of this verifier; make a new one')
    },
    take: (proof) => {
      const [now, guards] = [clock.now(), guardsOf(proof)]
      if (wasUsed(proof)) throw replayedProofError()
      // One guard must still have all ids since the proof was made, by a clock by which the proof is new.
      const isRemembered = (time: 'newest' | 'usedAt', at: number): boolean =>
        guards.some((guard) => guard.forgottenOf(proof.nodeId)[time] < at)
      let usedAt = readMonotonic(clock)
      if (!isNewByClock(proof, now) || !isRemembered('newest', proof.madeAt)) {
        const byTicket = dateIfNew(proof)
        if (byTicket === null || !isRemembered('usedAt', byTicket)) throw replayedProofError()
        usedAt = Math.max(usedAt, byTicket)
      }
      for (const guard of guards) guard.add(proof, now, usedAt)
    },
  }
}
