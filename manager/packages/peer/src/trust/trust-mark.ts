import { existsSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { systemFiles } from '@leastwise/mtls/key-file/files.ts'

/**
 * A marker that records that a node has verified its operators' metadata. The marker is stored separately from the
 * metadata, so that a loss of the metadata is detected.
 */
export interface MetadataVerifiedMarker {
  readonly isSet: () => boolean
  /** Sets the marker. The change is durable when the call resolves. */
  readonly set: () => Promise<void>
}

/** Opens the marker file in a node's data directory. */
export function openMetadataVerifiedMarker(dataDirectory: string): MetadataVerifiedMarker {
  const path = join(dataDirectory, 'trust-begun')
  return {
    isSet: () => existsSync(path),
    set: async () => {
      const file = await open(path, 'a', 0o600)
      await file.close()
      await systemFiles.syncDirectory(dirname(path))
    },
  }
}
