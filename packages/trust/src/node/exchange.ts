import { join } from 'node:path'
import { equalBytes } from '@leastwise/base'
import { TrustError } from '../errors.ts'
import { MAX_ROOT_BYTES } from '../limits.ts'
import type { MetadataSource } from '../ports.ts'
import { hasLostKey } from '../verify/walk-roots.ts'
import { readBounded } from './bounded-read.ts'
import { isMade } from './edition.ts'
import { hasOtherAncestor } from './lineage.ts'
import { dialect, nameOf, type Publication, readPublication, versionOf } from './publication.ts'
import { replaceFile } from './replace-file.ts'

/** The files of a publication, by their names in the folder `public`. */
type PublicFiles = ReadonlyMap<string, Uint8Array>

/** The calls with which a publisher keeps in step with a copy of its publication, such as the one at a manager. */
export interface PublicationExchange {
  /**
   * Verifies a copy, and compares it with this directory. Call it before a change. The next publication then gets a
   * higher version than the copy, also if a timer has renewed the copy.
   *
   * @param files - The files of the copy, by their names in the folder `public`. They need not be trusted.
   * @param options - With `follow`, a directory without a key of the role `targets` takes a newer copy.
   * @returns `current` if the copy needs no update, `older` if it does, and `foreign` if it cannot be verified.
   * @throws {@link TrustError} `PUBLICATION_BEHIND` if the copy has a signed change that this directory lacks.
   */
  readonly compare: (
    files: ReadonlyMap<string, Uint8Array>,
    options?: { readonly follow?: boolean },
  ) => Promise<'current' | 'foreign' | 'older'>
  /**
   * Returns the files that nodes need, by their names in the folder `public`. It renews the timestamp first if a
   * compared copy has a later one. Returns `null` if the key for that is missing.
   */
  readonly publicFiles: () => Promise<ReadonlyMap<string, Uint8Array> | null>
  /**
   * Sets the function that runs when a change has all its signatures, before the directory gets the change. If the
   * function rejects, nothing is written.
   */
  readonly beforePublishing?: (check: (() => Promise<unknown>) | null) => void
}

/** What an exchange needs of its publisher. */
interface ExchangeParts {
  /** The folder `public`. */
  readonly directory: string
  readonly inTurn: <Value>(work: (own: Publication) => Promise<Value>) => Promise<Value>
  /** The versions of the snapshot and the timestamp that the next publication must exceed. */
  readonly usedVersions: Map<string, number>
  readonly signsTargets: (own: Publication) => Promise<boolean>
  readonly store: (next: Publication, own: Publication) => Promise<void>
  /** Publishes a new timestamp, if this operator can. Returns what is published then. */
  readonly renew: (own: Publication) => Promise<Publication>
}

const rootName = (version: number): string => dialect.fileName('root', version)

const isSame = (one: Uint8Array | undefined, other: Uint8Array | undefined): boolean =>
  one !== undefined && other !== undefined && equalBytes(one, other)

const versionIn = ({ files }: Publication, role: string): number => {
  const file = files.get(role)
  return file === undefined ? 0 : versionOf(file)
}

async function listPublicFiles(directory: string, { root, files }: Publication): Promise<PublicFiles> {
  const all = new Map([...files].map(([role, file]) => [nameOf(role, file), file]))
  for (let version = 1; version < root.root.version; version += 1) {
    const earlier = await readBounded(join(directory, rootName(version)), MAX_ROOT_BYTES)
    if (earlier !== null) all.set(rootName(version), earlier)
  }
  return all.set(rootName(root.root.version), root.bytes).set(dialect.fileName('root', null), root.bytes)
}

/** Verifies a copy, starting from the newest root that both sides have. Returns `null` if that fails. */
async function verifyCopy(files: PublicFiles, ownFiles: PublicFiles, own: Publication): Promise<Publication | null> {
  const source: MetadataSource = { fetch: async (name) => await Promise.resolve(files.get(name) ?? null) }
  for (let version = own.root.root.version; version > 0; version -= 1) {
    const root = ownFiles.get(rootName(version))
    if (root === undefined || !isSame(root, files.get(rootName(version)))) continue
    return await readPublication(source, { root, versions: new Map() }).catch((error: unknown) => {
      if (error instanceof TrustError) return null
      throw error
    })
  }
  return null
}

/** Whether `own` has each change that was signed in `other`. */
const contains = (own: Publication, ownFiles: PublicFiles, other: Publication): boolean =>
  isSame(ownFiles.get(rootName(other.root.root.version)), other.root.bytes) &&
  [...other.files].every(
    ([role, file]) =>
      isMade(role) ||
      isSame(own.files.get(role), file) ||
      (versionIn(own, role) > versionOf(file) && !hasOtherAncestor(own, role, file)),
  )

/** After a change of these keys, nodes forget the versions that the former keys have signed. */
const hasSameTimerKeys = ({ root: { root: own } }: Publication, { root: { root: copy } }: Publication): boolean =>
  !hasLostKey(copy.roles.timestamp, own.roles.timestamp) && !hasLostKey(copy.roles.snapshot, own.roles.snapshot)

export function createExchange(parts: ExchangeParts): PublicationExchange {
  const { directory, inTurn, usedVersions } = parts
  const adopt = async (copy: Publication, files: PublicFiles, own: Publication): Promise<void> => {
    for (let version = own.root.root.version + 1; version < copy.root.root.version; version += 1)
      await replaceFile(join(directory, rootName(version)), files.get(rootName(version)) ?? new Uint8Array(), 0o644)
    await parts.store(copy, own)
  }
  return {
    compare: async (files, { follow = false } = {}) =>
      await inTurn(async (own) => {
        const ownFiles = await listPublicFiles(directory, own)
        const copy = await verifyCopy(files, ownFiles, own)
        if (copy === null) return 'foreign'
        const isContained = copy.root.root.version >= own.root.root.version && contains(copy, files, own)
        if (!contains(own, ownFiles, copy)) {
          if (!follow || !isContained || (await parts.signsTargets(own)))
            throw new TrustError(
              'PUBLICATION_BEHIND',
              isContained
                ? 'the manager has a newer publication than this directory; get the changes of the other operators, as with git pull, and repeat the command'
                : 'the manager and this directory each have a change that the other lacks; take the directory of the operator who has published last, and repeat your changes there',
            )
          await adopt(copy, files, own)
          return 'current'
        }
        const isFresh = versionIn(copy, 'timestamp') >= versionIn(own, 'timestamp') && hasSameTimerKeys(own, copy)
        if (isFresh && !isSame(copy.files.get('timestamp'), own.files.get('timestamp')))
          for (const role of ['snapshot', 'timestamp'])
            usedVersions.set(role, Math.max(usedVersions.get(role) ?? 0, versionIn(copy, role)))
        return isFresh && isContained ? 'current' : 'older'
      }),
    publicFiles: async () =>
      await inTurn(async (own) => {
        const isOvertaken = (one: Publication): boolean =>
          versionIn(one, 'timestamp') <= (usedVersions.get('timestamp') ?? 0)
        const newest = isOvertaken(own) ? await parts.renew(own) : own
        return isOvertaken(newest) ? null : await listPublicFiles(directory, newest)
      }),
  }
}
