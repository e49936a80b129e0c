// Encryption cannot show that a whole log was replaced by an older copy. So a rollback anchor outside the log stores a
// head: a recent end of the log, and the digests of its key rings. Each advance names the head that it replaces, so a
// second process on a copy of the log is detected too.

import { createSerialQueue, equalBytes } from '@leastwise/base'
import { type AnchorHead, isSameHead, MAX_ANCHORED_RINGS } from '@leastwise/raftlog/contract/anchor-head.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { CipherSuite } from '@leastwise/raftlog/ports.ts'
import { checkOwner } from './advance-rule.ts'
import { type Anchoring, checkPace } from './anchoring.ts'
import { type ChainPlace, type ChainWatch, GENESIS } from './chain-place.ts'
import { checkRollback } from './rollback-check.ts'

/** Checks an open log against its rollback anchor, and advances the anchor as the log grows. */
export interface AnchorGuard {
  readonly watch: ChainWatch
  /** Throws `ROLLED_BACK` if the anchor does not have the digest of this key ring. */
  readonly proveRing: (ring: Uint8Array) => void
  /** Whether the anchor accepts several key rings, because a replacement of the ring was interrupted. */
  readonly isRingOpen: () => boolean
  /** Call this before a key ring is saved. The anchor then accepts both the new ring and the previous one. */
  readonly saving: (ring: Uint8Array) => Promise<void>
  /** Call this after a key ring was saved. The anchor then accepts only this ring. */
  readonly saved: (ring: Uint8Array) => Promise<void>
  /** Advances the anchor to `at`, the end of the log, when the log is opened or created. */
  readonly begin: (at: ChainPlace) => Promise<void>
  /** Call this after each group commit. It advances the anchor if an update is due, and calls `at` only then. */
  readonly moved: (at: () => ChainPlace) => Promise<void>
  /** Advances the anchor to this position, unless it is there already. */
  readonly settle: (at: () => ChainPlace) => Promise<void>
  /** Whether the operator has overridden a refusal with `acceptRolledBackLog`. */
  readonly hasAccepted: () => boolean
}

/** Options of {@link openAnchorGuard}. */
export interface AnchorGuardParts {
  readonly anchoring: Anchoring
  readonly clusterId: string
  readonly logId: string
  readonly suite: CipherSuite
  readonly use: 'create' | 'open'
}

// Each opening of the log skips this many counts. One process has far fewer failed advances than this number. So two
// openings never give the same count to different heads.
const OPENING_STEP = 1n << 16n

const conflict = (): RaftLogError =>
  new RaftLogError(
    'ANCHOR_CONFLICT',
    'the anchor holds what another process wrote; run one process on one copy of the log',
  )

/**
 * Reads the head from the anchor, and returns a guard that checks the log against that head.
 *
 * @throws {@link RaftLogError} `ANCHOR_UNREACHABLE`, `ANCHOR_MALFORMED`, `LOG_FOREIGN`; `ANCHOR_EMPTY` if a log is
 *   opened and the anchor has no head; `ROLLED_BACK` if a log is created and the anchor already knows one.
 * @throws RangeError if `anchoring.pace` is invalid.
 */
export async function openAnchorGuard(parts: AnchorGuardParts): Promise<AnchorGuard> {
  const { anchoring, clusterId, logId, suite, use } = parts
  const { anchor, pace = { kind: 'strict' } } = anchoring
  checkPace(pace)
  const inOrder = createSerialQueue()
  const headAtOpening = await anchor.read()
  if (headAtOpening !== null) checkOwner(headAtOpening, { clusterId, logId })
  const epoch = headAtOpening?.epoch ?? 0
  const { watch, refuseRing, hasAccepted } = checkRollback(anchoring, headAtOpening, use)

  let confirmedHead = headAtOpening
  let attemptedHead: AnchorHead | null = null
  let lastCount = (headAtOpening?.count ?? 0n) + OPENING_STEP
  let place: ChainPlace = use === 'create' ? GENESIS : (headAtOpening ?? GENESIS)
  let rings: readonly Uint8Array[] = headAtOpening?.rings ?? []
  let hasBegun = false
  let unanchoredCommits = 0
  let advancedAt = 0

  /** Reads the anchor to find out whether a failed advance has stored its head. */
  const resolveAttempt = async (triedHead: AnchorHead): Promise<void> => {
    const storedHead = await anchor.read()
    if (isSameHead(storedHead, triedHead)) confirmedHead = triedHead
    else if (!isSameHead(storedHead, confirmedHead)) throw conflict()
    attemptedHead = null
  }

  const advance = async (at: ChainPlace, nextRings: readonly Uint8Array[]): Promise<void> => {
    if (attemptedHead !== null) await resolveAttempt(attemptedHead)
    const { sequence, offset, index, term } = at
    lastCount += 1n
    const head: AnchorHead = {
      clusterId,
      logId,
      epoch: headAtOpening === null || hasAccepted() ? epoch + 1 : epoch,
      sequence,
      offset,
      index,
      term,
      tag: new Uint8Array(at.tag),
      rings: [...nextRings],
      count: lastCount,
    }
    const isUnchanged = confirmedHead !== null && isSameHead({ ...head, count: confirmedHead.count }, confirmedHead)
    // Each opening advances the anchor, even if the position is unchanged. This detects another process that still
    // writes to a copy of the log.
    if (!(isUnchanged && hasBegun)) {
      attemptedHead = head
      await anchor.advance(head, confirmedHead)
      attemptedHead = null
      confirmedHead = head
    }
    place = at
    unanchoredCommits = 0
    if (pace.kind === 'lazy') advancedAt = pace.clock.now()
  }

  const advanceInOrder = async (at: () => ChainPlace): Promise<void> => {
    await inOrder(async () => {
      await advance(at(), rings)
    })
  }

  return {
    hasAccepted,
    isRingOpen: () => rings.length > 1,
    watch,
    proveRing: (ring) => {
      const digest = suite.sha256(ring)
      if (rings.some((anchoredDigest) => equalBytes(anchoredDigest, digest))) return
      refuseRing()
      rings = [digest]
    },
    saving: async (ring) => {
      await inOrder(async () => {
        if (rings.length === MAX_ANCHORED_RINGS) {
          throw new RaftLogError('LOG_FAILED', 'saving the keys failed several times; open the log again')
        }
        const nextRings = [...rings, suite.sha256(ring)]
        await advance(place, nextRings)
        rings = nextRings
      })
    },
    saved: async (ring) => {
      rings = [suite.sha256(ring)]
      await advanceInOrder(() => place)
    },
    begin: async (at) => {
      await advanceInOrder(() => at)
      hasBegun = true
    },
    moved: async (at) => {
      unanchoredCommits += 1
      if (pace.kind === 'lazy' && unanchoredCommits < pace.frames && pace.clock.now() - advancedAt < pace.everyMs)
        return
      await advanceInOrder(at)
    },
    settle: advanceInOrder,
  }
}
