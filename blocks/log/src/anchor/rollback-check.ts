import { equalBytes } from '@leastwise/base'
import type { AnchorHead } from '@leastwise/raftlog/contract/anchor-head.ts'
import { RaftLogError, type Rollback, type RollbackPlace } from '@leastwise/raftlog/errors.ts'
import { type Anchoring, acceptRolledBackLog } from './anchoring.ts'
import type { ChainWatch } from './chain-place.ts'

const placeOf = ({ sequence, offset, index, term }: RollbackPlace): RollbackPlace => ({ sequence, offset, index, term })

const words = (place: RollbackPlace | null): string =>
  place === null ? 'nothing' : `entry ${place.index} at byte ${place.offset} of segment ${place.sequence}`

const reasons = {
  older: 'the log is older than its rollback anchor',
  forked: 'the log does not match its rollback anchor',
  keys: 'the key ring of the log does not match its rollback anchor',
} as const

/** Creates the `ROLLED_BACK` error for a log that does not match the head in its anchor. */
function rolledBack(kind: Rollback['kind'], anchored: AnchorHead, found: RollbackPlace | null): RaftLogError {
  const seen = kind === 'keys' ? '' : `, and the disk has ${words(found)}`
  return new RaftLogError(
    'ROLLED_BACK',
    `${reasons[kind]}: the anchor has ${words(anchored)}${seen}; restore the newest copy, or accept the loss by beginning epoch ${anchored.epoch + 1}`,
    {
      rollback: {
        kind,
        anchored: placeOf(anchored),
        found: found === null ? null : placeOf(found),
        epoch: anchored.epoch,
      },
    },
  )
}

/** Compares a log with the head that its anchor had at the opening. Each refusal is thrown, unless it is overridden. */
export interface RollbackCheck {
  readonly watch: ChainWatch
  /** Call this if the anchor does not have the digest of the log's key ring. */
  readonly refuseRing: () => void
  /** Whether the operator has overridden a refusal with `acceptRolledBackLog`. */
  readonly hasAccepted: () => boolean
}

/** Refuses at once to open a log that the anchor does not know, or to create one that it knows. */
export function checkRollback(
  anchoring: Anchoring,
  anchored: AnchorHead | null,
  use: 'create' | 'open',
): RollbackCheck {
  const epoch = anchored?.epoch ?? 0
  let isSeen = false
  let hasAccepted = false
  const refuse = (refusal: RaftLogError): void => {
    if (anchoring[acceptRolledBackLog] !== epoch + 1) throw refusal
    hasAccepted = true
  }
  if (anchored === null && use === 'open') {
    const rule = 'the rollback anchor has no record of this log'
    refuse(
      new RaftLogError(
        'ANCHOR_EMPTY',
        `${rule}; pass the anchor with which this log was written, or trust the disk by beginning epoch 1`,
      ),
    )
  }
  // The anchor already knows a log. So the empty directory counts as a rollback to the start of that log.
  if (anchored !== null && anchored.sequence > 0n && use === 'create') refuse(rolledBack('older', anchored, null))

  return {
    hasAccepted: () => hasAccepted,
    watch: {
      sequence: anchored?.sequence,
      seen: (sequence, tag) => {
        if (sequence === anchored?.sequence && equalBytes(tag, anchored.tag)) isSeen = true
      },
      ends: (at) => {
        if (anchored === null || isSeen) return
        const { sequence, offset } = anchored
        const isShort = at.sequence < sequence || (at.sequence === sequence && at.offset < offset)
        refuse(rolledBack(isShort ? 'older' : 'forked', anchored, at))
      },
    },
    refuseRing: () => {
      if (anchored !== null && !(use === 'create' && anchored.sequence === 0n))
        refuse(rolledBack('keys', anchored, null))
    },
  }
}
