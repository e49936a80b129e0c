import { join } from 'node:path'
import { type LastUseRecord, openLastUseFile } from '@leastwise/peer'

/** Opens the record of when the node has last accepted a proof. All processes of the node write it. */
export const openLastProofUse = (dataDirectory: string): LastUseRecord =>
  openLastUseFile(join(dataDirectory, 'last-proof'))
