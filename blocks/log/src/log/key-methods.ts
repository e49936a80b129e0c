import { isThenable } from '@leastwise/base'
import { checkSnapshot } from '@leastwise/raftlog/contract/append-rules.ts'
import { copySnapshot } from '@leastwise/raftlog/contract/own-copies.ts'
import { type RotationOptions, readRotationOptions, type SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import type { Snapshot } from '@leastwise/raftlog/entry.ts'
import { checkLock, isClear } from '@leastwise/raftlog/keys/key-wrapper.ts'
import type { KeyWrapper } from '@leastwise/raftlog/ports.ts'
import { readNewest } from '../files/snapshot-file.ts'
import { keyChange } from './key-change.ts'
import type { OpenLogParts } from './open-log-parts.ts'

/** Creates the methods that change the data key of an open log, or its key wrapper. */
export function keyMethods(parts: OpenLogParts): Pick<SealedLog, 'lock' | 'rewrap' | 'rotateDek'> {
  const { log, segments, snapshots, maintain, checkWritable } = parts
  const changeKey = keyChange(parts)
  let nextRotation: Promise<void> | null = null

  const rotate = async ({ snapshot, signal }: RotationOptions, wrapper?: KeyWrapper): Promise<void> => {
    let wipe = (): void => undefined
    const fromHost = async (atLeast: bigint): Promise<Snapshot | null> => {
      if (atLeast === 0n) return null
      const givenSnapshot = snapshot(atLeast)
      const snapshotCopy = copySnapshot(isThenable(givenSnapshot) ? await givenSnapshot : givenSnapshot)
      wipe = snapshotCopy.wipe
      const last = segments.last()
      // Refuse a snapshot before `atLeast`. It would leave an unlimited number of entries to encrypt again.
      checkSnapshot(snapshotCopy, atLeast, last.index, last.term)
      return snapshotCopy
    }
    await changeKey(fromHost, { signal, ...(wrapper === undefined ? {} : { wrapper }) }).finally(() => wipe())
  }

  const encryptAllAgain = async (wrapper: KeyWrapper): Promise<void> => {
    await changeKey(async () => await readNewest(log, snapshots.at), { wrapper, isWhole: true })
  }

  return {
    rotateDek: async (givenOptions) => {
      checkWritable()
      const options = readRotationOptions('log.rotateDek', givenOptions)
      // Share a rotation that has not started yet. A running rotation cannot be shared, because it may already have
      // taken its snapshot.
      nextRotation ??= maintain(async () => {
        nextRotation = null
        await rotate(options)
      })
      await nextRotation
    },
    rewrap: async (wrapper) => {
      checkWritable()
      checkLock(wrapper)
      await maintain(async () => {
        const wasOpen = isClear(log.keys.wrapper().id) && !isClear(wrapper.id)
        if (wasOpen || log.keys.state().phase === 'rotating') {
          await encryptAllAgain(wrapper)
          return
        }
        const key = await log.keys.rewrapped(wrapper)
        // If the ring may still arrive, this stops the log. That ring would lack the key of a later rotation.
        const refused = await parts.loop.exclusive(key.save).finally(key.wipe)
        if (refused !== null) throw refused.refusal
      })
    },
    lock: async (wrapper, givenOptions?: RotationOptions) => {
      checkWritable()
      const options = givenOptions && readRotationOptions('log.lock', givenOptions)
      checkLock(wrapper)
      await maintain(async () => {
        await (options === undefined ? encryptAllAgain(wrapper) : rotate(options, wrapper))
      })
    },
  }
}
