// The file `keys` in the directory of a journal or a Raft storage. A failed change of the unlock key is undone, because
// the application then keeps its former key.

import { join } from 'node:path'
import { syncDirectory } from '@leastwise/base/node/replace-atomically.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { fileKeyStore } from '@leastwise/raftlog/node/file-key-store.ts'
import type { KeyStore, KeyWrapper } from '@leastwise/raftlog/ports.ts'

export interface DirectoryKeys {
  readonly keys: KeyStore
  /** Returns the wrapper with which the file was last saved. */
  readonly wrapper: () => KeyWrapper
}

export function directoryKeys(directory: string, firstWrapper: KeyWrapper): DirectoryKeys {
  const keyFile = fileKeyStore(join(directory, 'keys'))
  let wrapper = firstWrapper
  /** Whether a power failure could still bring back the ring of a failed change. */
  let isUnflushed = false

  const load: KeyStore['load'] = async () => {
    // The log deletes the files that the loaded ring does not open. So that ring must be durable.
    if (isUnflushed)
      await syncDirectory(directory).catch((cause: unknown) => {
        throw new RaftLogError('LOG_FAILED', 'the directory of the key file cannot be flushed; check the disk', {
          cause,
        })
      })
    isUnflushed = false
    return await keyFile.load()
  }

  const restore = async (formerRing: Uint8Array): Promise<void> =>
    await keyFile.save(formerRing, wrapper).catch(() => {
      isUnflushed = true
    })

  const save: KeyStore['save'] = async (ring, nextWrapper) => {
    const formerRing = nextWrapper === wrapper ? null : await load()
    await keyFile.save(ring, nextWrapper).catch(async (error: unknown) => {
      // The file may be replaced, if only the flush has failed.
      if (formerRing !== null) await restore(formerRing)
      throw error
    })
    wrapper = nextWrapper
  }

  return { keys: { load, save }, wrapper: () => wrapper }
}
