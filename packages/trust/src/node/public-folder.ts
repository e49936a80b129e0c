// Reads and writes the folder `public` of an operator's directory. It holds the present publication, which is one
// version of all signed metadata.
//
// Operators pass this folder to each other, so it could be replaced by an older one. The file `keys/seen` stays with
// the operator. It remembers the root and the versions of the last publication, so that an older folder is refused.

import { join } from 'node:path'
import { TrustError } from '../errors.ts'
import { decodeSeen, encodeSeen } from '../verify/seen.ts'
import { fileMemory } from './file-memory.ts'
import { readOwnPublication } from './own-publication.ts'
import { type Publication, writePublication } from './publication.ts'

export interface PublicFolder {
  readonly path: string
  /**
   * A server may renew its copy of the publication on a timer, and so use up version numbers. `exchange.ts` notes those
   * numbers here, by role. `read` reports at least these versions, so the next publication gets higher ones.
   */
  readonly usedVersions: Map<string, number>
  /** Verifies the folder, and returns its publication. */
  readonly read: () => Promise<Publication>
  /** Writes a publication, and remembers its versions. `previous` is null for the first one. */
  readonly store: (next: Publication, previous: Publication | null) => Promise<void>
}

function withUsedVersions(publication: Publication, usedVersions: ReadonlyMap<string, number>): Publication {
  const versions = new Map<string, number>()
  for (const [role, ownVersion] of publication.versions)
    versions.set(role, Math.max(ownVersion, usedVersions.get(role) ?? 0))
  return { ...publication, versions }
}

export function openPublicFolder(directory: string): PublicFolder {
  const path = join(directory, 'public')
  const seenFile = fileMemory(join(directory, 'keys', 'seen'))
  const usedVersions = new Map<string, number>()
  return {
    path,
    usedVersions,
    read: async () => {
      const seenBytes = await seenFile.load()
      if (seenBytes === null)
        throw new TrustError('STATE_LOST', 'what this operator had seen of the repository is gone; restore it')
      const publication = await readOwnPublication(path, decodeSeen(seenBytes))
      return withUsedVersions(publication, usedVersions)
    },
    store: async (next, previous) => {
      await writePublication(path, next, previous)
      // Nodes use the same format for what they have seen. Only they need the fields `time` and `files`.
      await seenFile.save(encodeSeen({ root: next.root.bytes, versions: next.versions, time: 0, files: new Map() }))
    },
  }
}
