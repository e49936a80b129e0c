import type { Clock } from '@leastwise/base'
import { ClusterError } from '@leastwise/contract'
import { EMPTY_CONTENT_DIGEST, type ProofClaims } from './proof-format.ts'
import { createReplayGuard, PROOF_LIFETIME_MS, type ProofUse } from './replay-guard.ts'

// Limit (Proofs of requests): time by which a proof is dated ahead | $ | `PROOF_EXPIRED`
const MAX_CLOCK_AHEAD_MS = 5000
/** A proxy such as nginx receives a whole upload before it passes the request on. The proof ages in that time. */
// Limit (Proofs of requests): age of a proof for a request with a body | $ unless lowered | `PROOF_EXPIRED`
export const MAX_UPLOAD_AGE_MS = 900_000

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
}

/** Accepts each proof only while it is new, and only once. */
export interface FreshnessGuard {
  /** @throws ClusterError `PROOF_EXPIRED`, `PROOF_TIME_UNKNOWN` */
  readonly checkTime: (proof: DatedProof) => void
  /** Marks the proof as used. @throws ClusterError `PROOF_REPLAYED` */
  readonly take: (proof: DatedProof) => void
}

/** @param isTimeKnown - Returns false while the clock has not been compared with that of a manager. */
export function createFreshnessGuard(clock: Pick<Clock, 'now'>, isTimeKnown: () => boolean): FreshnessGuard {
  const recent = createReplayGuard()
  // Uploads have a second guard with a longer memory. If that one overflows, only late uploads are affected.
  const uploads = createReplayGuard({ lifetimeMs: MAX_UPLOAD_AGE_MS })

  const wrongTimeError = (problem: string): ClusterError =>
    isTimeKnown()
      ? new ClusterError('PROOF_EXPIRED', `the proof ${problem}`)
      : new ClusterError(
          'PROOF_TIME_UNKNOWN',
          "the time of the proof does not fit this machine's clock, and no manager has told the time; correct the clock, or see that a manager runs",
        )

  return {
    checkTime: ({ madeAt, maxAgeMs, startedAt }) => {
      const now = clock.now()
      if (madeAt > now + MAX_CLOCK_AHEAD_MS) throw wrongTimeError('is dated ahead; compare the clocks of the machines')
      if (madeAt < now - maxAgeMs)
        throw wrongTimeError(`is older than ${maxAgeMs / 1000} seconds; make it right before the request`)
      if (madeAt < startedAt)
        throw new ClusterError('PROOF_EXPIRED', 'the proof is from before the start of this verifier; make a new one')
    },
    take: (proof) => {
      const now = clock.now()
      const isRecent = !proof.isUpload || proof.madeAt >= now - PROOF_LIFETIME_MS
      if (isRecent) recent.take(proof, now)
      if (proof.isUpload && !(isRecent && uploads.hasForgotten(proof))) uploads.take(proof, now)
    },
  }
}
