// Compares an operator's publication with a copy, such as the one on a server, and decides which one is newer. The
// copy is not trusted.
//
// A publication is one version of the signed metadata, with a file for each role. `own` is the publication of this
// directory. There are three kinds of files:
//
// - The root names the keys. People sign it.
// - A list names signed work. It is the file of the role `targets`, or of a delegated role. People sign it too.
// - The snapshot and the timestamp (`isMade`) name the current versions, and show that those are fresh. A timer on a
//   server may renew both, so their keys are the "timer keys".
//
// A node refuses a version that is lower than one that it has seen. So the thief of a timer key can block later changes
// by signing very high versions. The remedy is to replace a timer key, because nodes then forget those versions.

import { join } from 'node:path'
import { BOOLEAN, equalBytes, optional, readOptions } from '@leastwise/base'
import { TrustError } from '../../errors.ts'
import { canonicalJson } from '../../json/canonical-json.ts'
import { MAX_ROOT_BYTES } from '../../limits.ts'
import type { MetadataSource } from '../../ports.ts'
import { changesOf } from '../../publish/changes.ts'
import { LEAK_STEPS, listNames } from '../../publish/warnings.ts'
import { hasLostKey } from '../../verify/walk-roots.ts'
import { readBounded } from '../sources/bounded-read.ts'
import { hasPresentSigner, isMade } from './edition.ts'
import { hasOtherAncestor } from './lineage.ts'
import { bodyOf, dialect, nameOf, type Publication, readPublication, versionOf } from './publication.ts'
import { replaceFile } from './publisher-files.ts'

/** The files of a publication, by their names in the folder `public`. */
type PublicFiles = ReadonlyMap<string, Uint8Array>

/** The calls with which a publisher keeps in step with a copy of its publication, such as the one at a manager. */
export interface PublicationExchange {
  /**
   * Verifies a copy, and compares it with this directory. Call it before a change. The next publication then gets a
   * higher version than the copy, also if a timer has renewed the copy.
   *
   * @param files - The files of the copy, by their names in the folder `public`. They need not be trusted.
   * @param options - With `follow`, a directory without a key of the role `targets` takes a newer copy. With `replace`,
   *   a change in the copy does not count if this directory has replaced its key, and a key of the timer.
   * @returns `current` if the copy needs no update, `older` if it does, and `foreign` if it cannot be verified.
   * @throws {@link TrustError} `PUBLICATION_BEHIND` if the copy has a signed change that this directory lacks, or
   *   versions that only new keys for `snapshot` and `timestamp` can overtake.
   */
  readonly compare: (
    files: ReadonlyMap<string, Uint8Array>,
    options?: { readonly follow?: boolean; readonly replace?: boolean },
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

const COMPARE_OPTIONS = { follow: optional(BOOLEAN), replace: optional(BOOLEAN) }

/** What an exchange needs of its publisher. */
interface ExchangeParts {
  /** The folder `public`. */
  readonly directory: string
  /** Runs `work` on the present publication, after the publisher's earlier calls have ended. */
  readonly inTurn: <Value>(work: (own: Publication) => Promise<Value>) => Promise<Value>
  /** Like `inTurn`, for work that writes no file. */
  readonly readInTurn: ExchangeParts['inTurn']
  /** The versions of the snapshot and the timestamp that the next publication must exceed. `compare` raises them. */
  readonly usedVersions: Map<string, number>
  readonly warn: (message: string) => void
  /** Whether this operator has a key of the role `targets`. */
  readonly signsTargets: (own: Publication) => Promise<boolean>
  /** Writes `next` into the directory, in place of `own`. */
  readonly store: (next: Publication, own: Publication) => Promise<void>
  /** Publishes a new timestamp, if this operator can. Returns what is published then. */
  readonly renew: (own: Publication) => Promise<Publication>
}

/** Above this version, a copy may be at most `MAX_VERSION_LEAD` ahead. Otherwise the version numbers could run out. */
const MAX_FREE_VERSION = 2 ** 52
const MAX_VERSION_LEAD = 2 ** 24

const rootName = (version: number): string => dialect.fileName('root', version)

const isSame = (one: Uint8Array | undefined, other: Uint8Array | undefined): boolean =>
  one !== undefined && other !== undefined && equalBytes(one, other)

/**
 * Returns the version of a role's file. A file without a signature can claim any version. So the result is at most the
 * entry in `versions`, which for a list comes from the verified snapshot.
 */
const versionIn = ({ files, versions }: Publication, role: string): number => {
  const file = files.get(role)
  return file === undefined ? 0 : Math.min(versionOf(file), versions.get(role) ?? 0)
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
  const source: MetadataSource = { fetch: async (name) => files.get(name) ?? null }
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

/**
 * Whether `one` has each change that people have signed in `other`. So `one` must have the newest root of `other`, as
 * its present or an earlier root. For each list of `other`, `one` must have the same file, or a successor of that file.
 */
function contains(one: Publication, filesOfOne: PublicFiles, other: Publication): boolean {
  const hasRoot = isSame(filesOfOne.get(rootName(other.root.root.version)), other.root.bytes)
  // A higher version alone is not enough, because two operators can give different files the same version.
  const buildsOn = (role: string, file: Uint8Array): boolean =>
    versionIn(one, role) > versionOf(file) && !hasOtherAncestor(one, role, file)
  return (
    hasRoot &&
    [...other.files].every(([role, file]) => isMade(role) || isSame(one.files.get(role), file) || buildsOn(role, file))
  )
}

/** Whether `own` still lists each timer key of the copy. If so, the versions that they have signed still count. */
const hasSameTimerKeys = ({ root: { root: own } }: Publication, { root: { root: copy } }: Publication): boolean =>
  !hasLostKey(copy.roles.timestamp, own.roles.timestamp) && !hasLostKey(copy.roles.snapshot, own.roles.snapshot)

/** Returns `own` if both files have the same signed part. Anybody can change the other bytes, such as spaces. */
const preferOwn = (own: Uint8Array | undefined, file: Uint8Array): Uint8Array =>
  own !== undefined && equalBytes(canonicalJson(bodyOf(own)), canonicalJson(bodyOf(file))) ? own : file

/**
 * Whether `own` may replace a copy that has other changes. It must have replaced a timer key, so that nodes accept its
 * versions. It must also have each change of the copy that was signed by a key that `own` still lists.
 */
function supersedes(own: Publication, ownFiles: PublicFiles, copy: Publication): boolean {
  // The copy's other files do not count, because the thief of a replaced key may have signed them.
  const stillSigned = [...copy.files].filter(([role, file]) => hasPresentSigner(own, role, file))
  // `contains` compares bytes. So a file that differs only outside its signed part is exchanged for that of `own`.
  const files = new Map(stillSigned.map(([role, file]) => [role, preferOwn(own.files.get(role), file)]))
  const root = { ...copy.root, bytes: preferOwn(ownFiles.get(rootName(copy.root.root.version)), copy.root.bytes) }
  const copyThatCounts = { ...copy, root, files }
  return !hasSameTimerKeys(own, copy) && contains(own, ownFiles, copyThatCounts)
}

/**
 * Yields warnings about the names that this directory adds to the copy, or changes. Names that only the copy has are
 * omitted, because the thief of a key could sign so many that they hide the others.
 */
function* replacementWarnings(own: Publication, copy: Publication): Generator<string> {
  for (const [role, file] of own.files) {
    if (isMade(role)) continue
    const theirs = copy.files.get(role)
    const changes = changesOf(theirs === undefined ? null : bodyOf(theirs), bodyOf(file))
    const members = changes.flatMap(({ member, to }) => (to === null ? [] : member.replace(/^targets\//, '')))
    if (members.length > 0) yield `the role ${role} now overwrites or brings back: ${listNames(members)}`
  }
  yield "the manager's changes by former keys are dropped; repeat those that an operator has made"
}

/** Whether the snapshot of `one` names a role that `other` lacks, or a higher version of a role's file. */
const namesLaterList = (one: Publication, other: Publication): boolean =>
  [...one.versions].some(([role, version]) => !isMade(role) && version > (other.versions.get(role) ?? 0))

/** Whether this directory could run out of version numbers if it followed the copy. */
const isTooFarAhead = (copy: Publication, own: Publication): boolean =>
  [...copy.versions].some(
    ([role, version]) => version > Math.max(MAX_FREE_VERSION, (own.versions.get(role) ?? 0) + MAX_VERSION_LEAD),
  )

/** The error for versions that are too high. Its remedy is step 5.3.11 of the TUF specification: new timer keys. */
const fastForwardError = (): TrustError =>
  new TrustError(
    'PUBLICATION_BEHIND',
    `the timer's key has signed versions that make nodes refuse your changes; rotate snapshot and timestamp without a manager, and repeat the command; ${LEAK_STEPS}`,
  )

const OLDER_BACKUP_STEPS =
  'if only an older backup is left, see examples/signed-jobs/runbooks.md#restore-an-older-trust'

/** The error for a copy with a change that this directory lacks. */
const behindError = (copyHasAll: boolean): TrustError =>
  new TrustError(
    'PUBLICATION_BEHIND',
    copyHasAll
      ? `the manager has a newer publication than this directory; get the changes of the other operators, as with git pull, and repeat the command; ${OLDER_BACKUP_STEPS}; if no operator has made that change, ${LEAK_STEPS}`
      : `the manager and this directory each have a change that the other lacks; take the directory of the operator who has published last, and repeat your changes there; ${OLDER_BACKUP_STEPS}; if no operator has made that change, ${LEAK_STEPS}`,
  )

/**
 * Whether the copy has all that this directory has, and no lower version of a list. Taking over a lower version would
 * let a list from before a revocation come back.
 */
const hasAllOfOwn = (copy: Publication, copyFiles: PublicFiles, own: Publication): boolean =>
  copy.root.root.version >= own.root.root.version && contains(copy, copyFiles, own) && !namesLaterList(own, copy)

/** Whether the copy's timestamp is at least as new as that of this directory, and its keys still count. */
const isAsFresh = (copy: Publication, own: Publication): boolean =>
  versionIn(copy, 'timestamp') >= versionIn(own, 'timestamp') && hasSameTimerKeys(own, copy)

/** Notes the versions with which a timer has renewed the copy, so that the next publication exceeds them. */
function noteTimerVersions(copy: Publication, usedVersions: Map<string, number>): void {
  for (const role of ['snapshot', 'timestamp'])
    usedVersions.set(role, Math.max(usedVersions.get(role) ?? 0, versionIn(copy, role)))
}

export function createExchange(parts: ExchangeParts): PublicationExchange {
  const { directory, inTurn, readInTurn, usedVersions } = parts
  /** Makes the copy this directory's publication. The roots in between are written too, because nodes follow each. */
  const adopt = async (copy: Publication, files: PublicFiles, own: Publication): Promise<void> => {
    for (let version = own.root.root.version + 1; version < copy.root.root.version; version += 1)
      await replaceFile(join(directory, rootName(version)), files.get(rootName(version)) ?? new Uint8Array(), 0o644)
    await parts.store(copy, own)
  }
  /** An equal version counts too, because a compared copy has used that version for a different timestamp. */
  const isOvertaken = (own: Publication): boolean => versionIn(own, 'timestamp') <= (usedVersions.get('timestamp') ?? 0)
  const currentFiles = async (own: Publication): Promise<PublicFiles | null> =>
    isOvertaken(own) ? null : await listPublicFiles(directory, own)
  return {
    compare: async (files, options = {}) => {
      const { follow = false, replace = false } = readOptions('compare', options, COMPARE_OPTIONS)
      return await (follow ? inTurn : readInTurn)(async (own) => {
        const ownFiles = await listPublicFiles(directory, own)
        const copy = await verifyCopy(files, ownFiles, own)
        if (copy === null) return 'foreign'
        const copyHasAll = hasAllOfOwn(copy, files, own)
        const ownHasAll = contains(own, ownFiles, copy)

        // The copy has a change that this directory lacks. It is replaced, refused, or taken over.
        if (!ownHasAll) {
          if (replace && supersedes(own, ownFiles, copy)) {
            for (const warning of replacementWarnings(own, copy)) parts.warn(warning)
            return 'older'
          }
          // Only a directory that cannot sign `targets`, such as that of a timer, follows a copy. An operator who signs
          // must get changes from the other operators, or would build on a change that the thief of a key has made.
          if (!follow || !copyHasAll || (await parts.signsTargets(own))) throw behindError(copyHasAll)
          if (isTooFarAhead(copy, own)) throw fastForwardError()
          await adopt(copy, files, own)
          return 'current'
        }

        // From here on, this directory has each change. Only the versions that a timer has signed can be ahead. They
        // do not matter once this directory has replaced a timer key, because nodes then forget them.
        // The copy's snapshot can still claim a higher version of a list, without a signed file of that version. Nodes
        // that have seen that snapshot would refuse this directory's list as too old.
        if (hasSameTimerKeys(own, copy) && (namesLaterList(copy, own) || isTooFarAhead(copy, own)))
          throw fastForwardError()
        const isFresh = isAsFresh(copy, own)
        // A fresh copy with another timestamp has used up versions of which this directory knows nothing.
        const isRenewedByTimer = isFresh && !isSame(copy.files.get('timestamp'), own.files.get('timestamp'))
        if (isRenewedByTimer) noteTimerVersions(copy, usedVersions)
        return isFresh && copyHasAll ? 'current' : 'older'
      })
    },
    publicFiles: async () =>
      (await readInTurn(currentFiles)) ??
      // Without the key for it, `renew` publishes nothing, and the timestamp is still overtaken.
      (await inTurn(async (own) => await currentFiles(isOvertaken(own) ? await parts.renew(own) : own))),
  }
}
