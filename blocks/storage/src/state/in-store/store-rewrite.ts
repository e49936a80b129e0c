// Replaces all records of a store by a snapshot, because a caller needs the older ones gone. They may hold a removed
// secret, or open with a former unlock key. Unlike a routine snapshot, a rewrite is repeated until it wins its race.
// Each attempt takes a turn of its own, so that the other calls of this process pass in between.

import { bindContext } from '@leastwise/base/node/bind-context.ts'
import type { KeyWrapper } from '@leastwise/base/ports.ts'
import { keyChangeEvent } from '../../block/block-events.ts'
import { createRewriteQueue, type Group, type GroupResult, type QueueOptions } from '../commits/group-commit.ts'
import { warnOfSnapshot } from '../commits/snapshots.ts'
import type { BlockState } from '../commits/state-types.ts'
import { lastPositionOf } from './store-reader.ts'
import type { StoreSession } from './store-session.ts'
import { type KeyChange, writeSnapshot } from './store-snapshots.ts'
import type { WriteResult } from './store-writer.ts'

// Limit: attempts of `secrets.remove` or `lock` beside other writers of a `store`.
// Beyond it: a warning, and it goes on.
const ATTEMPTS_BEFORE_WARNING = 10
const CLAIMS_PER_ATTEMPT = 16

/** `out-of-claims` means that another process has overtaken each claim that one attempt may make. */
type ClaimResult = 'done' | 'out-of-claims'

/** Asks all other writers to wait, because a snapshot takes longer than the pause between the writes of a busy one. */
async function claimNextRecord<State, Event>({ writer }: StoreSession<State, Event>): Promise<ClaimResult> {
  let lostClaims = 0
  while ((await writer.claim()) === 'overtaken') {
    lostClaims += 1
    if (lostClaims === CLAIMS_PER_ATTEMPT) return 'out-of-claims'
  }
  return 'done'
}

/** Makes one attempt to replace all records by the state after the events of a group. */
async function attemptRewrite<State, Event>(
  session: StoreSession<State, Event>,
  { decide, retries }: Group<State, Event>,
  keyChange: KeyChange | null,
): Promise<ClaimResult | WriteResult> {
  const { block, reader, writer, trim } = session
  if (retries === ATTEMPTS_BEFORE_WARNING)
    warnOfSnapshot(block, new Error('each attempt conflicted with a write of another process'))
  await reader.readToEnd()

  // The first attempt only waits for the claim of another process. Each later one makes a claim of its own.
  const isFirstAttempt = retries === 0
  if (isFirstAttempt && (await writer.awaitClaim()) === 'overtaken') return 'overtaken'
  if (!isFirstAttempt) {
    const claimResult = await claimNextRecord(session)
    if (claimResult !== 'done') return claimResult
  }

  const decision = decide(reader.state())
  const hasAcceptedCall = decision.accepted > 0
  if (hasAcceptedCall) return await writeSnapshot(session, decision.state, { keyChange, probesSizeLimit: true })

  // All calls were refused. One of them may repeat a removal whose process has died between its snapshot and its trim.
  // The removed data is then still in the older records, so they are trimmed now.
  await trim(lastPositionOf(reader).snapshotIndex)
  // The refusals are true only if no failed write of this process can still arrive.
  return await writer.fence()
}

/**
 * Emits `autolock/rotate` when another process has locked the state with the other key of the pair. Each server follows
 * such a change, because it is a step of a rolling deployment.
 *
 * @param ownNewWrapper - Returns the key that this process is setting. The caller of `rewrap` reports that change.
 */
function reportOtherKeyChanges<State, Event>(
  { block, reader }: StoreSession<State, Event>,
  ownNewWrapper: () => KeyWrapper | null,
): void {
  if (block.emit === undefined) return
  // The event belongs to no caller, and any caller's read may find the record.
  const emit = bindContext(block.emit)
  let knownWrapper: KeyWrapper | null = null
  reader.listen(() => {
    const wrapper = reader.last()?.position.header.wrapper ?? null
    const hasChanged = knownWrapper !== null && wrapper !== knownWrapper
    knownWrapper = wrapper
    const hasKeyPair = block.formerWrapper() !== null
    if (hasChanged && hasKeyPair && wrapper !== ownNewWrapper()) emit(keyChangeEvent(block.name))
  })
}

/** Changes the unlock key. Only an opening with a pair gives `retiredKey`. */
export type Rewrap = (wrapper: KeyWrapper, retiredKey?: string) => Promise<void>

/** Returns the two methods that replace all records by a snapshot. */
export function createRewrites<State, Event>(
  session: StoreSession<State, Event>,
  queueOptions: Omit<QueueOptions<State, Event>, 'write'>,
): Pick<BlockState<State, Event>, 'rewrite'> & { readonly rewrap: Rewrap } {
  const { block, reader, snapshotDamage } = session
  /** The new unlock key while `rewrap` runs. Otherwise it is null, and a snapshot keeps the present key. */
  let keyChange: KeyChange | null = null
  reportOtherKeyChanges(session, () => keyChange?.wrapper ?? null)

  const write = async (group: Group<State, Event>): Promise<GroupResult> => {
    const result = await attemptRewrite(session, group, keyChange)
    return result === 'done' ? 'done' : 'try-again'
  }
  const rewrite = createRewriteQueue({ ...queueOptions, write })

  const rewrap: Rewrap = async (wrapper, retiredKey) => {
    // The store may already have a snapshot with this key: from another process, or from a write that seemed to fail.
    reader.offerKey(wrapper)
    keyChange = { wrapper, retiredKey }
    await rewrite(() => []).finally(() => {
      keyChange = null
    })
    // If the new snapshot reads back damaged, only the former key opens a whole state. So `lock` must fail, or the
    // application would discard that key.
    const damage = snapshotDamage()
    if (damage !== null) throw new block.Refusal('STORE_FAILED', `keep both unlock keys: ${damage.message}`)
  }
  return { rewrite, rewrap }
}
