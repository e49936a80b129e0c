import { createSerialQueue, equalBytes } from '@leastwise/base'
import { RaftLogError } from '../errors.ts'
import type { CipherSuite } from '../ports.ts'
import { checkOwner } from './advance-rule.ts'
import { type AnchorHead, isSameHead, MAX_ANCHORED_RINGS } from './anchor-head.ts'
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
  const anchored = await anchor.read()
  if (anchored !== null) checkOwner(anchored, { clusterId, logId })
  const epoch = anchored?.epoch ?? 0
  const { watch, refuseRing, hasAccepted } = checkRollback(anchoring, anchored, use)

  let confirmed = anchored
  let attempted: AnchorHead | null = null
  let lastCount = (anchored?.count ?? 0n) + OPENING_STEP
  let place: ChainPlace = use === 'create' ? GENESIS : (anchored ?? GENESIS)
  let rings: readonly Uint8Array[] = anchored?.rings ?? []
  let hasBegun = false
  let waiting = 0
  let lastMs = 0

  /** Reads the anchor to find out whether a failed advance has stored its head. */
  const resolveAttempt = async (tried: AnchorHead): Promise<void> => {
    const stored = await anchor.read()
    if (isSameHead(stored, tried)) confirmed = tried
    else if (!isSameHead(stored, confirmed)) throw conflict()
    attempted = null
  }

  const advance = async (at: ChainPlace, next: readonly Uint8Array[]): Promise<void> => {
    if (attempted !== null) await resolveAttempt(attempted)
    const { sequence, offset, index, term } = at
    lastCount += 1n
    const head: AnchorHead = {
      clusterId,
      logId,
      epoch: anchored === null || hasAccepted() ? epoch + 1 : epoch,
      sequence,
      offset,
      index,
      term,
      tag: new Uint8Array(at.tag),
      rings: [...next],
      count: lastCount,
    }
    const stands = confirmed !== null && isSameHead({ ...head, count: confirmed.count }, confirmed)
    // Each opening advances the anchor, even if the position is unchanged. This detects another process that still
    // writes to a copy of the log.
    if (!(stands && hasBegun)) {
      attempted = head
      await anchor.advance(head, confirmed)
      attempted = null
      confirmed = head
    }
    place = at
    waiting = 0
    if (pace.kind === 'lazy') lastMs = pace.clock.now()
  }

  const take = async (at: () => ChainPlace): Promise<void> => {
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
      if (rings.some((one) => equalBytes(one, digest))) return
      refuseRing()
      rings = [digest]
    },
    saving: async (ring) => {
      await inOrder(async () => {
        if (rings.length === MAX_ANCHORED_RINGS) {
          throw new RaftLogError('LOG_FAILED', 'saving the keys failed several times; open the log again')
        }
        const next = [...rings, suite.sha256(ring)]
        await advance(place, next)
        rings = next
      })
    },
    saved: async (ring) => {
      rings = [suite.sha256(ring)]
      await take(() => place)
    },
    begin: async (at) => {
      await take(() => at)
      hasBegun = true
    },
    moved: async (at) => {
      waiting += 1
      if (pace.kind === 'lazy' && waiting < pace.frames && pace.clock.now() - lastMs < pace.everyMs) return
      await take(at)
    },
    settle: take,
  }
}
