// Runs the writes of a block one at a time, and releases its directory after the last one. `Block` in `open-block.ts`
// describes the members that the block passes on.

import { join } from 'node:path'
import { createSerialQueue, type SerialQueue } from '@leastwise/base/async/serial-queue.ts'
import type { ErrorClass } from '@leastwise/base/errors/coded-errors.ts'
import type { DirectoryErrorClass } from '../directory/adopt-directory.ts'
import { translateFileSystemError } from '../directory/data-directory.ts'

/** The queue of a block's writes, and the two stages in which the block closes. */
export interface Lifetime {
  readonly checkOpen: () => void
  readonly inTurn: SerialQueue
  readonly holdOpen: (work: Promise<unknown>) => void
  readonly settled: () => Promise<void>
  readonly setLastWrite: (write: () => Promise<void>) => void
  /** The first stage: once it has aborted, new calls are refused. */
  readonly ending: AbortController
  /** The second stage: waits for the work that has begun, and releases the directory. */
  readonly release: (after: 'close' | 'failed-opening') => Promise<void>
}

function trackWork(): Pick<Lifetime, 'holdOpen' | 'settled'> {
  const running = new Set<Promise<unknown>>()
  return {
    holdOpen: (work) => {
      const end = (): boolean => running.delete(ended)
      const ended = work.then(end, end)
      running.add(ended)
    },
    settled: async () => {
      for (const ended of running) await ended
    },
  }
}

export function createLifetime(
  name: string,
  directory: string,
  held: { readonly release: () => void },
  Refusal: DirectoryErrorClass & ErrorClass<'ALREADY_CLOSED'>,
): Lifetime {
  const queue = createSerialQueue()
  const { holdOpen, settled } = trackWork()
  const ending = new AbortController()
  let isReleased = false
  let lastWrite: (() => Promise<void>) | null = null
  const closed = (): Error => new Refusal('ALREADY_CLOSED', `${directory} was closed; open it again`)
  const checkOpen = (): void => {
    if (ending.signal.aborted) throw closed()
  }
  const inTurn: SerialQueue = async (job) =>
    await queue(async () => {
      if (isReleased) throw closed()
      return await job()
    }).catch((error: unknown) => {
      throw translateFileSystemError(error, join(directory, name), Refusal)
    })
  const release: Lifetime['release'] = async (after) => {
    // Work of several turns ends first, because each turn after the release is refused.
    await settled()
    await queue(async () => {
      if (after === 'close') await lastWrite?.()
      isReleased = true
      held.release()
    })
  }
  const setLastWrite: Lifetime['setLastWrite'] = (write) => {
    lastWrite = write
  }
  return { ending, checkOpen, inTurn, holdOpen, settled, setLastWrite, release }
}
