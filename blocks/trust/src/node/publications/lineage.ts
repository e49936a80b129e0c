// A publication is one version of the signed metadata, with a file for each role. Its snapshot lists the files that it
// and earlier publications have replaced. That list is its lineage. It reveals when two operators have each changed the
// same version of a file.

import { formatHex } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { bodyOf, nameOf, type Publication } from './publication.ts'

// Two operators can give different files the same version. So a higher version alone does not show that a file contains
// the changes of a lower one.

/** The member of the snapshot that lists the replaced files of roles, as `FILE DIGEST`. Nodes ignore it. */
const LINEAGE_MEMBER = 'x-leastwise-replaced'
const MAX_REMEMBERED_FILES = 64
const DIGEST_CHARS = 32

const entryOf = (role: string, file: Uint8Array): string =>
  `${nameOf(role, file)} ${formatHex(systemDigest.sha256(file)).slice(0, DIGEST_CHARS)}`

function lineageOf(published: Publication | null): readonly string[] {
  const snapshot = published?.files.get('snapshot')
  const entries = snapshot === undefined ? undefined : bodyOf(snapshot).get(LINEAGE_MEMBER)
  return Array.isArray(entries) ? entries.filter((entry) => typeof entry === 'string') : []
}

/** Returns the members for the snapshot of a publication that replaces the files of these roles. */
export function describeLineage(published: Publication | null, roles: Iterable<string>): object {
  const replaced = [...roles].flatMap((role) => {
    const file = published?.files.get(role)
    return file === undefined ? [] : entryOf(role, file)
  })
  const entries = [...lineageOf(published), ...replaced].slice(-MAX_REMEMBERED_FILES)
  return entries.length === 0 ? {} : { [LINEAGE_MEMBER]: entries }
}

/** Whether a publication descends from another file than this one, with the same role and version. */
export const hasOtherAncestor = (published: Publication, role: string, file: Uint8Array): boolean =>
  lineageOf(published).some((entry) => entry.startsWith(`${nameOf(role, file)} `) && entry !== entryOf(role, file))
