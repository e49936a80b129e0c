import { isAbsolute } from 'node:path'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { ClusterError, writeBackup } from '@leastwise/contract'
import { writeBackupFile } from '@leastwise/log/backup/backup-file.ts'
import { createBackup } from '@leastwise/raftlog/backup/create-backup.ts'
import { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'
import { BACKUP_IDENTITY_ENTRY_NAME, encodeManagerIdentity } from '../keys/manager-identity-codec.ts'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import { defineHandler, type OperationHandler } from './handler.ts'
import type { OperationContext } from './operation-context.ts'

/**
 * Creates the backup operation. A backup is one file with the log and this manager's identity, encrypted with the
 * unlock key.
 */
export function createBackupHandlers({
  engine,
  eraser,
  keys,
  store,
  nodeId,
  now,
  recordCall,
}: OperationContext): readonly OperationHandler[] {
  return [
    defineHandler(writeBackup, async ({ file }) => {
      if (!isAbsolute(file)) throw new ClusterError('USAGE', 'name the file by its whole path')
      if (!keys.locked())
        throw new ClusterError(
          'NOT_LOCKED',
          'a backup is encrypted with the unlock key, and there is none yet; run autolock on first',
        )
      await recordCall({ kind: 'backup', name: file })
      // Removed secret values are first erased from the log, so that the backup does not contain a value that was just
      // removed.
      await eraser.flush()
      const { clusterId } = requireFoundedAuthority(store.state())
      const making = createBackup(engine.source, {
        clusterId,
        logId: nodeId,
        wrapper: keys.wrapper(),
        suite: nodeCipherSuite,
        random: systemRandom,
        now: now(),
        companions: [{ name: BACKUP_IDENTITY_ENTRY_NAME, bytes: encodeManagerIdentity(keys.identity()) }],
      })
      const { last, digest } = await writeBackupFile(file, making)
      return { file, entries: Number(last.index), digest: Buffer.from(digest).toString('hex') }
    }),
  ]
}
