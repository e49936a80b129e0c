// Opens the storage for the keys and certificates of an identity. The other files of the block import it from here.
// Despite its name, an `IdentityFile` may be files or records in a database.
//
// - `identity-record.ts` says what is stored, and `identity-json.ts` encodes it.
// - `identity-in-directory.ts` keeps it in files.
// - `identity-in-store.ts` keeps it in the application's database.

import type { Block } from '@leastwise/storage/block/open-block.ts'
import { openInDirectory } from './identity-in-directory.ts'
import { openServerInStore, openWorkerInStore } from './identity-in-store.ts'
import type { IdentityFile } from './identity-record.ts'

// For two processes that use one identity by mistake: the test for that error, and the advice in its message.
export { isOtherWriterError, ONE_PROCESS } from './identity-in-store.ts'
export type { HostPair, IdentityFile } from './identity-record.ts'

/**
 * Opens the identity in the block's store, or else in its directory.
 *
 * @param hasCa - Whether this is a server with its own CA, and not a worker. In a store, a server may replace the keys
 *   that another process has stored, and a worker refuses to do that.
 */
export async function openIdentityFile(block: Block, hasCa = false): Promise<IdentityFile> {
  if (block.store === null) return await openInDirectory(block)
  return hasCa ? await openServerInStore(block) : await openWorkerInStore(block)
}
