// Reads and writes a publication, which is the set of signed metadata files in an operator's folder `public`.
//
// The format is TUF (The Update Framework). Each role signs one file: `root` names the keys, `targets` and the roles to
// which it delegates list the signed work, and `snapshot` and `timestamp` name the current versions.

import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { tufDialect } from '../../dialect/tuf.ts'
import { countIn, objectIn } from '../../json/fields.ts'
import type { JsonObject } from '../../json/json.ts'
import { readObject } from '../../json/read-json.ts'
import { MAX_ROOT_BYTES } from '../../limits.ts'
import type { Dialect } from '../../metadata.ts'
import type { MetadataSource } from '../../ports.ts'
import type { DelegatedRole, Role } from '../../verify/repository.ts'
import type { Seen } from '../../verify/seen.ts'
import { verifyFiles } from '../../verify/verify-files.ts'
import { type KnownRoot, readPinnedRoot, walkRoots } from '../../verify/walk-roots.ts'
import { systemKeys } from '../checking/system-keys.ts'
import { readBounded } from '../sources/bounded-read.ts'
import { createFolder, removePath, replaceFile } from './publisher-files.ts'
import { remembering } from './remembering.ts'

const tuf = tufDialect(systemKeys, systemDigest)

/** The TUF format, in which a publisher writes. It parses each targets file once, and caches the result. */
export const dialect: Dialect = { ...tuf, readTargets: remembering((file) => tuf.readTargets(file, 'targets')) }

/** The metadata in the public directory. It is verified as a node would verify it, except that it may have expired. */
export interface Publication {
  readonly root: KnownRoot
  /** The metadata files of all roles except the root, by role. */
  readonly files: ReadonlyMap<string, Uint8Array>
  /** The newest version of each role's file. */
  readonly versions: ReadonlyMap<string, number>
  /** The top role `targets`, with its delegations as nodes see them. */
  readonly top: Role
}

/** Returns the signed part of a metadata file that was verified earlier. */
export const bodyOf: (file: Uint8Array) => JsonObject = remembering((file) =>
  objectIn(readObject(file).members, 'signed'),
)

/** The result of verifying a role's file: the role, or the error code with which nodes refuse the file. */
type Verdict = DelegatedRole['role']

const isVerified = (verdict: Verdict | undefined): verdict is Role => typeof verdict === 'object'

/**
 * Returns the targets files that their roles have signed, by the name of the role. The other targets files of a
 * publication prove nothing, because whoever has the snapshot key can write them.
 */
export const signedListsOf: (published: Publication) => ReadonlyMap<string, Uint8Array> = remembering(
  ({ files, top }) => {
    const verdicts = new Map<string, Verdict>([[top.name, top]])
    // The loop also visits the entries that it adds, so it goes down the delegations level by level.
    for (const parent of verdicts.values()) {
      if (!isVerified(parent)) continue
      for (const { delegation, role: verdict } of parent.delegated) {
        const roleName = delegation.role
        // Any role can delegate to any name, so the delegation nearest to the top decides.
        if (!verdicts.has(roleName)) verdicts.set(roleName, verdict)
      }
    }
    return new Map([...files].filter(([roleName]) => isVerified(verdicts.get(roleName))))
  },
)

export const versionOf = (file: Uint8Array): number => countIn(bodyOf(file), 'version', 1)

/** Returns the name of a role's file in the public directory. */
export const nameOf = (role: string, file: Uint8Array): string =>
  dialect.fileName(role, role === 'timestamp' ? null : versionOf(file))

/** Reads and verifies the published metadata, starting from the newest root that the operator has seen. */
export async function readPublication(
  source: MetadataSource,
  seen: Pick<Seen, 'root' | 'versions'>,
): Promise<Publication> {
  let root = readPinnedRoot(seen.root, dialect)
  for await (const next of walkRoots(root.root, { dialect, source })) root = next
  const versions = new Map(seen.versions)
  const { files, repository } = await verifyFiles({
    dialect,
    digest: systemDigest,
    root: root.root,
    rootBytes: root.bytes,
    versions,
    // Expiry is not checked, because an operator must be able to renew expired metadata.
    now: null,
    fetch: async (role, facts, maxBytes) =>
      await source.fetch(dialect.fileName(role, facts?.version ?? null), maxBytes),
  })
  return { root, files, versions, top: repository.targets }
}

/**
 * Writes the new files of a publication. Nodes see the change only when the timestamp is written. The files of the
 * previous publication stay until the next one, because nodes may be reading them. A new root is written last: the
 * other files also carry the signatures that the previous root requires.
 */
export async function writePublication(
  directory: string,
  next: Publication,
  before: Publication | null,
): Promise<void> {
  await createFolder(directory)
  const write = async (name: string, bytes: Uint8Array): Promise<void> => {
    await replaceFile(join(directory, name), bytes, 0o644)
  }
  for (const [role, bytes] of next.files)
    if (role !== 'timestamp' && before?.files.get(role) !== bytes) await write(nameOf(role, bytes), bytes)
  await write('timestamp.json', next.files.get('timestamp') ?? new Uint8Array(0))
  const { root, bytes } = next.root
  if (before?.root !== next.root) await write(dialect.fileName('root', root.version), bytes)
  // The newest root has a second name, without a version. Its content is compared, which also repairs a publication
  // that was interrupted between writing the two names.
  const named = await readBounded(join(directory, dialect.fileName('root', null)), MAX_ROOT_BYTES)
  if (named === null || !Buffer.from(named).equals(bytes)) await write(dialect.fileName('root', null), bytes)

  // Older files are removed. All roots stay, because a node follows them one by one from the root that it knows.
  const used = [...next.files, ...(before?.files ?? [])].map(([role, bytes]) => nameOf(role, bytes))
  const isOld = (name: string): boolean =>
    /^\d+\..+\.json$/.test(name) && !/^\d+\.root\.json$/.test(name) && !used.includes(name)
  for (const name of await readdir(directory)) if (isOld(name)) await removePath(join(directory, name))
}
