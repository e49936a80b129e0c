// The order of the writes of a move. Each step covers all blocks before the next one begins:
//
// 1. Check that the source opens, and that the target is empty or reserved.
// 2. Reserve the target, so that no server creates a state there.
// 3. Retire the source. In a store, this also stops the writes of the servers that still run.
// 4. Fill the target with one snapshot, and read it back.
//
// A side is `empty`, has a state (`live`), or has a marker: `reserved` in a target, and `moved` in a retired source.
// The id of `moved` begins with the id of the reservation, which ties the source to one target.
//
// A store numbers its records, and takes only one write for each number, the index. A write that loses its index to
// another writer does not throw, and only updates the status of the side.
//
// A store may also apply a write late, after the call that sent it has failed. To fence a store is to write a record
// that changes nothing. That record takes the next index, so a delayed write for that index fails.
//
// `moveAll` runs these steps. With the option `targetIsLost`, `reopenAll` runs instead, and undoes a move whose target
// is gone: each retired source becomes live again.

import { randomUUID } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { inSlices } from '@leastwise/base/node/in-slices.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { type MoveErrorClass, moveError, notArrivedError, reopenedError } from './move-errors.ts'
import type { Side } from './side.ts'

/** The move of one block. With `targetIsLost`, the source is its own target. */
export interface Move {
  readonly name: string
  readonly source: Side
  readonly target: Side
  readonly Refusal: MoveErrorClass
}

interface NextStep {
  readonly step: 'done' | 'fill' | 'reserve' | 'retire'
  readonly id: string
}

/** The stored markers alone decide the next step, so a repeated call goes on where the last one has ended. */
function nextStep({ name, source, target, Refusal }: Move): NextStep {
  const from = source.status()
  const to = target.status()
  if (from.kind === 'moved') {
    if (to.kind === 'live') return { step: 'done', id: from.id }
    // Any other target would get a second CA, which lacks the later evictions.
    if (to.kind !== 'reserved' || !from.id.startsWith(to.id)) throw moveError(Refusal, 'STATE_MOVED', name)
    return { step: 'fill', id: from.id }
  }
  if (to.kind === 'empty') return { step: 'reserve', id: randomUUID() }
  // A retired source is not empty. It may have the only copy of its root.
  if (to.kind !== 'reserved') throw moveError(Refusal, 'CLUSTER_EXISTS', name)
  return { step: 'retire', id: `${to.id}.${randomUUID()}` }
}

/** The same move may run in another process. If one side shows its progress, the status of the other may be too old. */
async function catchUp({ source, target }: Move): Promise<void> {
  if (source.status().kind === 'live' && target.status().kind === 'live') await source.refresh?.()
  if (source.status().kind === 'moved' && target.status().kind === 'empty') await target.refresh?.()
}

const eventsOf = async (side: Side): Promise<readonly unknown[]> => (await side.read()).records.flat()

/**
 * Checks that the source opens, and that its events fit into one snapshot of the target. That snapshot must also fit
 * the source, because `targetIsLost` writes it there.
 */
async function checkSource({ name, source, target, Refusal }: Move): Promise<void> {
  const maxBytes = Math.min(source.maxSnapshotBytes, target.maxSnapshotBytes)
  let bytes = 0
  await inSlices(await eventsOf(source), (event) => {
    // The further byte is the comma between two events.
    bytes += Buffer.byteLength(JSON.stringify(event)) + 1
  })
  if (bytes > maxBytes) throw moveError(Refusal, 'STATE_TOO_LARGE', name)
}

/**
 * Proves that the target has the state of this source, because the operator will delete the source. The reservation
 * does not prove that, because two sources can share one.
 *
 * - In a store, the state must have the id of the source's marker.
 * - A file has no id, so its snapshot must have the source's events.
 *
 * @param hasEnded - Whether an earlier call has moved all blocks. A server may then have started on the target, and
 *   replaced the snapshot. So a file proves nothing any more.
 */
async function checkArrival(move: Move, hasEnded: boolean): Promise<void> {
  const { id, records } = await move.target.read()
  const isFile = id === null
  const hasArrived = isFile
    ? !hasEnded && isDeepStrictEqual(records[0], await eventsOf(move.source))
    : id === nextStep(move).id
  if (!hasArrived) throw notArrivedError(move.Refusal, move.name)
}

async function fillTarget(move: Move): Promise<void> {
  const content = await move.source.read()
  // That read also shows if another call has let the source open again.
  const { step, id } = nextStep(move)
  if (step === 'fill') await move.target.fill(content, id)
}

/** `targetIsLost` may have reopened the source during the move. It may even have moved again, under another id. */
async function checkStillRetired({ name, source, Refusal }: Move): Promise<void> {
  const marker = source.status()
  await source.refresh?.()
  if (marker.kind !== 'moved' || !isDeepStrictEqual(source.status(), marker)) throw reopenedError(Refusal, name)
}

/** Step 1. Returns the moves that an earlier call has finished already. */
async function inspectSides(moves: readonly Move[]): Promise<readonly Move[]> {
  for (const move of moves) await catchUp(move)
  const arrived = moves.filter((move) => nextStep(move).step === 'done')
  const haveAllArrived = arrived.length === moves.length
  for (const move of moves) {
    if (arrived.includes(move)) await checkArrival(move, haveAllArrived)
    else await checkSource(move)
  }
  return arrived
}

/** Step 2. The same move may run in another process, and may even finish a block meanwhile. */
async function reserveTargets(moves: readonly Move[], arrived: readonly Move[]): Promise<void> {
  for (const move of moves) {
    await catchUp(move)
    const { step, id } = nextStep(move)
    if (step === 'reserve') await move.target.mark({ kind: 'reserved', id })
    // The reservation may have lost against the other process, and so have shown a newer status of the target.
    await catchUp(move)
    // A block that has arrived since step 1 needs the same proof as those that had arrived before.
    const hasJustArrived = !arrived.includes(move) && nextStep(move).step === 'done'
    if (hasJustArrived) await checkArrival(move, false)
  }
}

/** Step 3. Afterwards each source has the marker `moved`. */
async function retireSources(moves: readonly Move[]): Promise<void> {
  // The snapshot of a failed `targetIsLost` may still arrive, and would open a second CA. The fence prevents that.
  for (const { source } of moves) if (source.status().kind === 'moved') await source.fence?.()
  // A server may have won the race for a reservation. Then `nextStep` throws here, before any source is retired.
  const movesToRetire = moves.filter((move) => nextStep(move).step === 'retire')
  for (const move of movesToRetire) {
    // The marker is written again if a running server has taken its index.
    for (let next = nextStep(move); next.step === 'retire'; next = nextStep(move))
      await move.source.mark({ kind: 'moved', id: next.id })
  }
}

/** Step 4. Each new state is read back before the next target is filled. */
async function fillTargets(moves: readonly Move[], arrived: readonly Move[]): Promise<void> {
  for (const move of moves) {
    if (!arrived.includes(move)) {
      await fillTarget(move)
      await checkArrival(move, false)
    }
    // In a store, `finish` appends an empty record. Servers poll the last record, which should not be the snapshot.
    await move.target.finish?.()
  }
}

/**
 * Moves the blocks. The first one, usually the CA, is retired first and filled last. So no server starts with only a
 * part of the blocks.
 */
export async function moveAll(moves: readonly Move[]): Promise<void> {
  const arrived = await inspectSides(moves)
  await reserveTargets(moves, arrived)
  await retireSources(moves)
  await fillTargets(moves.toReversed(), arrived)
  for (const move of moves) await checkStillRetired(move)
}

/** Fills each retired source with its own events. The new id keeps out the servers that have run on it before. */
export async function reopenAll(moves: readonly Move[]): Promise<void> {
  for (const move of moves) await checkSource(move)
  // The marker `moved` of a failed move may still arrive, and would retire a live source. The fence prevents that.
  for (const { source } of moves) if (source.status().kind === 'live') await source.fence?.()
  for (const { name, source } of moves.toReversed()) {
    // The read comes first, because it also updates the status.
    let content = await source.read()
    if (source.status().kind !== 'moved') continue
    // A delayed write of the marker can take the snapshot's index. The source then stays retired, and is filled again.
    while (source.status().kind === 'moved') {
      await source.fill(content, randomUUID())
      if (source.status().kind === 'moved') content = await source.read()
    }
    emitWarning(`"${name}" opens again; delete the target of its move, and repeat any changes that were made there`, {
      code: 'LEASTWISE_MOVE_UNDONE',
    })
    // `finish` chains its empty record to the last record that was read, so the new snapshot is read first.
    await source.read()
    await source.finish?.()
  }
}
