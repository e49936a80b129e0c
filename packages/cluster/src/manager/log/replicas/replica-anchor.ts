import type { AnchorHead, RollbackAnchor } from '@leastwise/raftlog'
import type { KeyPin, LogHead, SharedLog } from '@leastwise/raftlog-etcd'
import { codeOf } from '../../../errors.ts'

// An anchor keeps the head of a log on disk. For replicas, `sequence` is the number of frames, `offset` the generation
// of the data key, and the one ring is the mark of that key's pin.

/** The limit on attempts to advance the anchor. Each conflict means that another replica has advanced it. */
const MAX_TRIES = 16

/** The data key and the position that the log must have, according to a rollback anchor. */
export interface Anchored {
  readonly pin: KeyPin
  readonly remembered: LogHead
}

export const anchoredBy = ({ sequence, offset, index, term, tag, rings }: AnchorHead): Anchored => ({
  pin: { generation: offset, mark: Buffer.concat(rings).toString('hex') },
  remembered: { frames: sequence, index, term, tag: Uint8Array.from(tag) },
})

/**
 * Advances the anchor to the position of the log, unless another replica has done so.
 *
 * @param epoch - If it is later than the anchor's, the operator has accepted this log, and the anchor may go back.
 */
export async function advanceAnchor(
  anchor: RollbackAnchor,
  { log, clusterId, nodeId }: { readonly log: SharedLog; readonly clusterId: string; readonly nodeId: string },
  epoch: number,
  signal: AbortSignal,
): Promise<void> {
  for (let tries = 1; ; tries += 1) {
    const stored = await anchor.read({ signal })
    const { frames, index, term, tag } = await log.refresh({ signal })
    const { generation, mark } = log.membership.pin
    // This replica belongs to an earlier epoch. The operator has abandoned its history, so it must not change the
    // anchor.
    if (stored !== null && stored.epoch > epoch) return
    if (stored?.epoch === epoch && (stored.sequence > frames || stored.offset > generation)) return
    if (stored?.epoch === epoch && stored.sequence === frames && stored.offset === generation) return
    const position = { sequence: frames, offset: generation, index, term, tag, rings: [Buffer.from(mark, 'hex')] }
    const head = { ...position, clusterId, logId: nodeId, epoch, count: (stored?.count ?? 0n) + 1n }
    try {
      await anchor.advance(head, stored, { signal })
      return
    } catch (error) {
      if (codeOf(error) !== 'ANCHOR_CONFLICT' || tries === MAX_TRIES) throw error
    }
  }
}
