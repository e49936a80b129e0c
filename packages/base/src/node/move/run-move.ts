import { stat } from 'node:fs/promises'
import { errorCodeOf } from '../../errors/coded-errors.ts'
import { openBlock } from '../block/open-block.ts'
import { type MoveErrorClass, moveError, withSideName } from './move-errors.ts'
import { blocksToMove, type MovableBlock, type MoveBlocksOptions } from './move-options.ts'
import { type Move, moveAll, reopenAll } from './move-steps.ts'
import type { Side } from './side.ts'
import { sideInDirectory } from './side-in-directory.ts'
import { sideInStore } from './side-in-store.ts'

const failingWith = (side: Side, fail: (error: unknown) => never): Side => ({
  ...side,
  refresh: async () => await side.refresh?.().catch(fail),
  read: async () => await side.read().catch(fail),
  mark: async (marker) => await side.mark(marker).catch(fail),
  fill: async (events, id) => await side.fill(events, id).catch(fail),
  fence: async () => await side.fence?.().catch(fail),
  finish: async () => await side.finish?.().catch(fail),
})

const isHalfway = ({ source, target }: Move): boolean =>
  source.status().kind === 'moved' && target.status().kind === 'reserved'

/** Identifies a directory under each of its names, such as a link or a second mount. */
async function directoryIdOf({
  directory,
}: {
  readonly directory?: string
  readonly store?: unknown
} = {}): Promise<string | null> {
  const found = directory === undefined ? null : await stat(directory, { bigint: true }).catch(() => null)
  return found === null ? null : `${found.dev} ${found.ino}`
}

/** Implements `moveBlocks`. It opens both sides of each block, and holds all their directories until the end. */
export async function runMove(options: MoveBlocksOptions, Refusal: MoveErrorClass): Promise<void> {
  const names = blocksToMove(options)
  const { from, to, unlockKey } = options
  const moves: Move[] = []
  let wasHalfway = false

  // The calls nest, so that a failure removes the directories that they have created and left empty.
  const withSide = async (
    name: MovableBlock,
    label: 'source' | 'target',
    storage: MoveBlocksOptions['from'],
    use: (side: Side) => Promise<void>,
  ): Promise<void> =>
    await openBlock(name, { ...storage, unlockKey }, Refusal, async (block) => {
      const fail = (error: unknown): never => {
        throw withSideName(Refusal, error, label, moves.some(isHalfway) ? 'halfway' : wasHalfway ? 'written' : 'begun')
      }
      const side = await (block.store === null ? sideInDirectory(block) : sideInStore(block, block.store)).catch(fail)
      const fill: Side['fill'] = async (events, id) => {
        // After the last fill, the markers no longer show that the target has yet to be read back.
        wasHalfway = moves.some(isHalfway)
        await side.fill(events, id).catch(async (error: unknown) => {
          // The store may have written the record, and lost only its response.
          await side.refresh?.().catch(() => undefined)
          throw error
        })
      }
      await use(failingWith({ ...side, fill }, fail))
      await block.methods(block.settled).close()
    })
  const openNext = async (): Promise<void> => {
    const name = names[moves.length]
    if (name === undefined) {
      await (to === undefined ? reopenAll(moves) : moveAll(moves))
      return
    }
    await withSide(name, 'source', from, async (source) => {
      if (source.status().kind === 'empty') throw moveError(Refusal, 'CLUSTER_MISSING', name)
      const goOn = async (target: Side): Promise<void> => {
        moves.push({ name, source, target, Refusal })
        await openNext()
      }
      await (to === undefined ? goOn(source) : withSide(name, 'target', to, goOn))
    })
  }
  await openNext().catch(async (error: unknown) => {
    // The lock of the source also holds a target in the same place. The operator would look for a server in vain.
    const id = errorCodeOf(error) === 'ALREADY_RUNNING' ? await directoryIdOf(from) : null
    throw id !== null && id === (await directoryIdOf(to))
      ? new Refusal(
          'ALREADY_RUNNING',
          'moveBlocks: from and to are the same directory; pass another directory in the option "to"',
        )
      : error
  })
}
