// The file `keys` in the directory of a journal or a Raft storage. A failed change of the unlock key is undone, because
// the application then keeps its former key.

import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { equalBytes } from '@leastwise/base'
import { syncDirectory } from '@leastwise/base/node/replace-atomically.ts'
import { fileKeyStore } from '@leastwise/raftlog/node/file-key-store.ts'
import { systemError } from '@leastwise/raftlog/node/system-error.ts'
import type { KeyStore, KeyWrapper } from '@leastwise/raftlog/ports.ts'
import { nameOfNext } from '../files/file-names.ts'

export interface DirectoryKeys {
  readonly keys: KeyStore
  /** An opening that only reads deletes nothing. So these keys load even if the disk refuses a flush. */
  readonly keysForReading: KeyStore
  /** Returns the wrapper with which the file was last saved. */
  readonly wrapper: () => KeyWrapper
}

export function directoryKeys(directory: string, firstWrapper: KeyWrapper): DirectoryKeys {
  const keyFile = fileKeyStore(join(directory, 'keys'))
  let wrapper = firstWrapper

  const load: KeyStore['load'] = async () => {
    // The loaded ring decides which files of a key change the log deletes, so a power failure must not bring back another
    // ring. `keyFile.load` flushes too, but ignores a failure.
    const names = await readdir(join(directory, 'log')).catch(() => [])
    if (names.some((name) => nameOfNext(name) !== null))
      await syncDirectory(directory).catch((error: unknown) => {
        throw systemError(error)
      })
    return await keyFile.load()
  }

  const save: KeyStore['save'] = async (ring, nextWrapper) => {
    const formerRing = nextWrapper === wrapper ? null : await keyFile.load()
    await keyFile.save(ring, nextWrapper).catch(async (error: unknown) => {
      // The file may be replaced, if only the flush has failed.
      if (formerRing !== null) await keyFile.save(formerRing, wrapper).catch(() => undefined)
      // If the disk has refused that too, only the new key can open the log again.
      const storedRing = await keyFile.load().catch(() => null)
      if (storedRing !== null && equalBytes(storedRing, ring)) wrapper = nextWrapper
      throw error
    })
    wrapper = nextWrapper
  }

  return { keys: { load, save }, keysForReading: keyFile, wrapper: () => wrapper }
}
