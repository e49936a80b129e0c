// A log writes later than it is called, and the application may change its objects meanwhile. So the log works on
// copies, and stores what it has checked. It wipes its copies of keys and snapshots after their use.

import { copyBytes, isBytes, isHandedOver } from '@leastwise/base'
import type { Snapshot } from '../entry.ts'
import type { HardState } from '../format/hard-state.ts'

/** Each append may bring a hard state, so this is faster than `copyArgument`. The three fields may be inherited. */
export const copyState = <State extends HardState | null | undefined>(state: State): State =>
  state && { ...state, term: state.term, vote: state.vote, commit: state.commit }

/** Copies a snapshot, unless our own code has made it and never changes it. `wipe` overwrites only a copy. */
export function copySnapshot(snapshot: Snapshot): Snapshot & { readonly wipe: () => void } {
  const { index, term, data } = snapshot
  const logData = isHandedOver(snapshot) ? data : copyBytes(data)
  const wipe = (): void => {
    if (logData !== data && isBytes(logData)) logData.fill(0)
  }
  return { index, term, data: logData, wipe }
}

/** Lets a function work on a copy of a key, and wipes that copy afterwards. */
export const onKeyCopy =
  <Result>(use: (key: Uint8Array) => Promise<Result>) =>
  async (key: Uint8Array): Promise<Result> => {
    const keyCopy = copyBytes(key)
    try {
      return await use(keyCopy)
    } finally {
      if (isBytes(keyCopy)) keyCopy.fill(0)
    }
  }
