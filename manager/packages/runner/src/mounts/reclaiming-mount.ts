import { dirname } from 'node:path'
import { errorCodeOf } from '@leastwise/contract'
import type { ExchangeableMount } from '@leastwise/secrets/internal'
import { sharedMemory, type TmpfsMount } from '@leastwise/secrets/node/internal'

type Writes = Pick<ExchangeableMount, 'exchange' | 'place'>

/** Returns the writes of a mount. If its tmpfs is full, they remove what ended tasks have left there, and try again. */
export function reclaimingWrites(mount: Writes & Pick<TmpfsMount, 'root'>): Writes {
  sharedMemory.takeOver(mount.root)
  const withRoom = async <Result>(write: () => Promise<Result>): Promise<Result> => {
    try {
      return await write()
    } catch (error) {
      if (errorCodeOf(error) !== 'MOUNT_FULL') throw error
      await sharedMemory.makeRoom(dirname(mount.root))
      return await write()
    }
  }
  return {
    place: async (...given) => await withRoom(async () => await mount.place(...given)),
    exchange: async (...given) => await withRoom(async () => await mount.exchange(...given)),
  }
}
