// Implements `moveBlocks`. It opens the source and the target of each block, runs the steps of `move-steps.ts`, and
// closes all sides again. It holds their directories until the end, so that no server can open one in between.
//
// A marker on each side records how far the move has come: `reserved` in a target, and `moved` in a retired source.
//
// An error of a storage advises the operator what to do. That advice depends on the stage of the run:
//
// - `begun`: no retired source waits for its target yet.
// - `halfway`: a source is retired, and its target is still only reserved.
// - `written`: this run has filled the last target, but may not have read it back yet.

import { stat } from 'node:fs/promises'
import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import { openBlock } from '../block/open-block.ts'
import { type MoveErrorClass, moveError, withSideName } from './move-errors.ts'
import { type MovableBlock, type MoveBlocksOptions, readMoveOptions } from './move-options.ts'
import { type Move, moveAll, reopenAll } from './move-steps.ts'
import type { Content, Side } from './side.ts'
import { sideInDirectory } from './side-in-directory.ts'
import { sideInStore } from './side-in-store.ts'

type Storage = MoveBlocksOptions['from']

/** One call of `moveBlocks`. */
interface Run {
  readonly from: Storage
  /** Without a target, the call undoes a move. */
  readonly to: Storage | undefined
  readonly unlockKey: MoveBlocksOptions['unlockKey']
  readonly Refusal: MoveErrorClass
  /** The blocks whose sides are open. */
  readonly moves: Move[]
  /**
   * Whether the run was at the stage `halfway` before its latest fill. A fill replaces the target's marker, so only
   * this flag tells `written` from `begun`. It stays false in an undo, which has no reserved target.
   */
  wasHalfway: boolean
}

export async function runMove(options: MoveBlocksOptions, Refusal: MoveErrorClass): Promise<void> {
  const { from, to, unlockKey, names } = readMoveOptions(options)
  const run: Run = { from, to, unlockKey, Refusal, moves: [], wasHalfway: false }
  const runSteps = to === undefined ? reopenAll : moveAll
  try {
    await withOpenBlocks(run, names, async () => await runSteps(run.moves))
  } catch (error) {
    // If both sides are one directory, our own lock of the source refuses the target. The usual message would make the
    // operator look for a running server.
    if (errorCodeOf(error) === 'ALREADY_RUNNING' && (await isSameDirectory(from, to)))
      throw new Refusal(
        'ALREADY_RUNNING',
        'moveBlocks: from and to are the same directory; pass another directory in the option "to"',
      )
    throw error
  }
}

/**
 * Opens both sides of each block, and then calls `use`. Each opening runs inside the one before it. So a failure passes
 * through all of them, and each removes a directory that it has created and left empty.
 */
async function withOpenBlocks(run: Run, names: readonly MovableBlock[], use: () => Promise<void>): Promise<void> {
  const { from, to, Refusal } = run
  const [name, ...otherNames] = names
  if (name === undefined) {
    await use()
    return
  }
  await withOpenSide(run, name, 'source', from, async (source) => {
    if (source.status().kind === 'empty') throw moveError(Refusal, 'CLUSTER_MISSING', name)
    const openOtherBlocks = async (target: Side): Promise<void> => {
      run.moves.push({ name, source, target, Refusal })
      await withOpenBlocks(run, otherNames, use)
    }
    // An undo reopens the source in its own place.
    if (to === undefined) await openOtherBlocks(source)
    else await withOpenSide(run, name, 'target', to, openOtherBlocks)
  })
}

/** Opens one side of a block, calls `use`, and closes the side. Each error of its storage names the side. */
async function withOpenSide(
  run: Run,
  name: MovableBlock,
  sideName: 'source' | 'target',
  storage: Storage,
  use: (side: Side) => Promise<void>,
): Promise<void> {
  const { unlockKey, Refusal } = run
  const fail = (error: unknown): never => {
    throw withSideName(Refusal, error, sideName, stageOf(run))
  }
  await openBlock(name, { ...storage, unlockKey }, Refusal, async (block) => {
    const opening = block.store === null ? sideInDirectory(block) : sideInStore(block, block.store)
    const side = await opening.catch(fail)
    await use({
      ...side,
      refresh: async () => await side.refresh?.().catch(fail),
      read: async () => await side.read().catch(fail),
      mark: async (marker) => await side.mark(marker).catch(fail),
      fill: async (content, id) => await fillTarget(run, side, content, id).catch(fail),
      fence: async () => await side.fence?.().catch(fail),
      finish: async () => await side.finish?.().catch(fail),
    })
    // This closes the block. `methods` builds both `close` and `lock`, and takes a callback that only `lock` calls. A
    // move never calls `lock`, so `block.settled` is only a placeholder.
    await block.methods(block.settled).close()
  })
}

/** Writes the state of a block. It keeps `wasHalfway` and the target's status current, because `stageOf` needs both. */
async function fillTarget(run: Run, target: Side, content: Content, id: string): Promise<void> {
  run.wasHalfway = run.moves.some(isHalfway)
  try {
    await target.fill(content, id)
  } catch (error) {
    // The store may have written the record, and lost only its response.
    await target.refresh?.().catch(() => undefined)
    throw error
  }
}

/** Returns the stage of the run, from which `withSideName` chooses the advice in an error. */
function stageOf({ moves, wasHalfway }: Run): 'begun' | 'halfway' | 'written' {
  if (moves.some(isHalfway)) return 'halfway'
  return wasHalfway ? 'written' : 'begun'
}

/** Whether the source is retired, and the target still waits for its state. */
const isHalfway = ({ source, target }: Move): boolean =>
  source.status().kind === 'moved' && target.status().kind === 'reserved'

async function isSameDirectory(from: Storage, to: Storage | undefined): Promise<boolean> {
  const sourceId = await directoryIdOf(from)
  return sourceId !== null && sourceId === (await directoryIdOf(to))
}

/** Identifies a directory under each of its names, such as a link or a second mount. */
async function directoryIdOf(storage: Storage | undefined): Promise<string | null> {
  const directory = storage !== undefined && 'directory' in storage ? storage.directory : undefined
  if (directory === undefined) return null
  const found = await stat(directory, { bigint: true }).catch(() => null)
  return found === null ? null : `${found.dev} ${found.ino}`
}
