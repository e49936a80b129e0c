// Reads and writes the folder `public` of an operator's directory. It holds the present publication, which is one
// version of all signed metadata.
//
// Operators pass this folder to each other, so it could be replaced by an older one. The file `keys/seen` stays with
// the operator. It remembers the root and the versions of the last publication, so that an older folder is refused.

import { join } from 'node:path'
import { TrustError, type TrustErrorCode } from '../../errors.ts'
import { decodeSeen, encodeSeen, type Seen } from '../../verify/seen.ts'
import { fileMemory } from '../checking/file-memory.ts'
import { directorySource } from '../sources/sources.ts'
import { type Publication, readPublication, writePublication } from './publication.ts'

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

const MERGE_REMEDY =
  'Git cannot merge signed files, so after a conflict take public, sealed and keys/seen from the operator who has published last'

/** The remedies for an operator. Those of the verifier are for a node, which can ask another source. */
const REMEDIES: Partial<Record<TrustErrorCode, string>> = {
  METADATA_MALFORMED: MERGE_REMEDY,
  METADATA_MIXED: MERGE_REMEDY,
  METADATA_TOO_LARGE: MERGE_REMEDY,
  METADATA_ROLLED_BACK:
    'get the newest folder public. If you have dropped your own changes on purpose, take keys/seen from another operator',
}

/** Reads and verifies the signed metadata in an operator's folder `public`. It must not be older than `seen`. */
const readOwnPublication = async (folder: string, seen: Seen): Promise<Publication> =>
  await readPublication(directorySource(folder), seen).catch((error: unknown) => {
    if (!(error instanceof TrustError)) throw error
    // A message has the form `problem; remedy`. The problem stays, and the remedy is replaced.
    const [problem = ''] = error.message.split('; ')
    const remedy = REMEDIES[error.code]
    if (remedy === undefined) throw error
    throw new TrustError(error.code, `the folder public is refused: ${problem}; ${remedy}`, { cause: error })
  })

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
