// Stores the events of a group of calls as the next record of a store. If another process takes that index first, the
// calls are decided again on the newer state, until their record is stored or the store fails.

import type { Decision } from '../commits/decide-calls.ts'
import type { Group } from '../commits/group-commit.ts'
import type { StateRules } from '../commits/state-types.ts'
import { sealEvents } from '../records/store-records.ts'
import { lastPositionOf } from './store-reader.ts'
import { isSharedBlock, SMALL_RECORD_BYTES, type StoreSession } from './store-session.ts'
import { createRoutineSnapshots, type RoutineSnapshots } from './store-snapshots.ts'
import { createPacer, type Pacer } from './store-upkeep.ts'
import type { WriteResult } from './store-writer.ts'

/** If the decision after a lost race has taken this long, the commits of the next minute claim their record. */
const SLOW_UNDO_MS = 5
const CLAIM_EACH_RECORD_MS = 60_000

interface EarlyClaims {
  /** Whether a change should claim its record before it is decided. */
  readonly areDue: () => boolean
  /** Notes a repeated decision that began at this value of `performance.now()`, and has just ended. */
  readonly noteRepeatedDecision: (beganAt: number) => void
}

/**
 * After a lost race, the decision must be undone. With `isUndoSlow` that may take long, as when a journal rebuilds the
 * application's state. A claim before each decision is then cheaper than a lost race.
 */
function createEarlyClaims(rules: Pick<StateRules<unknown, unknown>, 'isUndoSlow'>): EarlyClaims {
  let claimEachRecordUntil = -Infinity
  return {
    areDue: () => performance.now() < claimEachRecordUntil,
    noteRepeatedDecision: (beganAt) => {
      const wasSlow = rules.isUndoSlow === true && performance.now() - beganAt > SLOW_UNDO_MS
      if (wasSlow) claimEachRecordUntil = beganAt + CLAIM_EACH_RECORD_MS
    },
  }
}

/** A session, and what its commits remember from one group to the next. */
interface Committer<State, Event> extends StoreSession<State, Event> {
  readonly routineSnapshots: RoutineSnapshots
  /** Makes this process rest after a long run of writes, so that other processes can write too. */
  readonly pacer: Pacer
  readonly earlyClaims: EarlyClaims
}

/**
 * Appends the events of a decision, and then writes a snapshot if one is due.
 *
 * @param beganAt - The value of `performance.now()` before the decision.
 */
async function appendDecision<State, Event>(
  { block, reader, writer, routineSnapshots, pacer }: Committer<State, Event>,
  { json, state }: Decision<State, Event>,
  beganAt: number,
): Promise<WriteResult> {
  const isSnapshotDue = routineSnapshots.isDueAfter(json.length)
  // The record of the events is also the claim for that snapshot.
  const claimMs = isSnapshotDue && isSharedBlock(block) ? writer.claimMs() : undefined
  const record = sealEvents(lastPositionOf(reader), json, claimMs)
  const result = await writer.write(record, state, { probesSizeLimit: true })
  if (result === 'done') {
    pacer.wrote(beganAt)
    // If another process has written since, the claim is over, and the snapshot is left to a later commit.
    if (isSnapshotDue && writer.ownLastRecord() !== null) await routineSnapshots.write()
  }
  return result
}

/**
 * How the next decision of a group is made.
 *
 * - `first`: the group has not been decided yet.
 * - `repeated`: an earlier decision was not stored.
 * - `repeated-after-claim`: the record of that decision was large. It would lose the next race too, without a claim.
 */
type NextDecision = 'first' | 'repeated' | 'repeated-after-claim'

/** Decides a group and stores its events. The loop begins again whenever a step has not ended with `done`. */
async function commitGroup<State, Event>(
  committer: Committer<State, Event>,
  { decide, onlyReads }: Group<State, Event>,
): Promise<'done'> {
  const { reader, writer, pacer, earlyClaims } = committer
  await pacer.restIfDue()
  await reader.readToEnd()
  let nextDecision: NextDecision = 'first'
  for (;;) {
    const needsClaim = nextDecision === 'repeated-after-claim' || (!onlyReads && earlyClaims.areDue())
    if (needsClaim && (await writer.claim()) === 'overtaken') continue

    const beganAt = performance.now()
    const decision = decide(reader.state())
    if (nextDecision === 'first') nextDecision = 'repeated'
    else earlyClaims.noteRepeatedDecision(beganAt)

    if (!decision.needsRecord) {
      if (onlyReads) return 'done'
      // A change without events still needs the fence. For example, the creation of a secret that has timed out must not
      // arrive after a removal, which has found nothing to remove.
      if ((await writer.fence()) === 'overtaken') continue
      return 'done'
    }

    // If the last record is the claim of another process, that process may write first.
    if ((await writer.awaitClaim()) === 'overtaken') continue
    const result = await appendDecision(committer, decision, beganAt)
    if (result === 'done') return 'done'
    nextDecision = decision.json.length > SMALL_RECORD_BYTES ? 'repeated-after-claim' : 'repeated'
  }
}

/** Returns the function that stores each group of `commit` and `sync` calls. */
export function createCommitWrite<State, Event>(
  session: StoreSession<State, Event>,
): (group: Group<State, Event>) => Promise<'done'> {
  const committer: Committer<State, Event> = {
    ...session,
    routineSnapshots: createRoutineSnapshots(session),
    pacer: createPacer(),
    earlyClaims: createEarlyClaims(session.rules),
  }
  return (group) => commitGroup(committer, group)
}
