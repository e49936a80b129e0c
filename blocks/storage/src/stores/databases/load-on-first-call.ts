// What each ready-made store has: checked arguments, the mark of a database, and code that is loaded on demand.

import { copyBytes } from '@leastwise/base/copies/copy-argument.ts'
import { describePollMs, isPollMs } from '../poll-interval.ts'
import { IN_DATABASE } from '../store.ts'
import type { ReadyStore } from './store-options.ts'

function checkPlace(name: string, index: number): void {
  if (typeof name !== 'string' || !/^[\w.-]{1,100}$/.test(name))
    throw new TypeError('store: the name is not valid; give 1 to 100 letters, digits, dots, hyphens or underscores')
  if (!Number.isSafeInteger(index) || index < 0) throw new TypeError('store: the index is not valid; give 0 or more')
}

/** Returns a store whose first call gets the real one from `open`. */
export function loadOnFirstCall(pollMs: number | undefined, open: () => Promise<ReadyStore>): ReadyStore {
  if (pollMs !== undefined && !isPollMs(pollMs)) throw new RangeError(`pollMs must be ${describePollMs()}`)
  let opening: Promise<ReadyStore> | null = null
  const load = async (name: string, index: number): Promise<ReadyStore> => {
    checkPlace(name, index)
    opening ??= open().catch((error: unknown) => {
      // The next call tries again, because an import can fail for a lack of file descriptors.
      opening = null
      throw error
    })
    return await opening
  }
  return {
    read: async (name, from) => await (await load(name, from)).read(name, from),
    append: async (name, index, record) => {
      // The copy is made before the first `await`, because the caller may change its bytes afterwards.
      const own = copyBytes(record)
      return await (await load(name, index)).append(name, index, own)
    },
    trim: async (name, before) => await (await load(name, before)).trim(name, before),
    ...(pollMs === undefined ? {} : { pollMs }),
    ...{ [IN_DATABASE]: true },
  }
}
