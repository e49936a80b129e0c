// Makes the next publication of a repository in three steps: it turns edits into a draft, signs the draft with this
// operator's keys, and completes it with a snapshot and a timestamp.
//
// The terms are those of TUF (The Update Framework). A repository is the signed metadata, with one file for each role.
// A role is a set of keys, of which a threshold must sign. A publication is one complete version of all files, and a
// target is one entry in a role's list, such as signed work.

import { formatHex } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { TrustError } from '../../errors.ts'
import { canonicalJson } from '../../json/canonical-json.ts'
import type { JsonObject } from '../../json/json.ts'
import { CLOCK_TOLERANCE_MS } from '../../limits.ts'
import type { Metadata, Root, Signers, Targets } from '../../metadata.ts'
import { emptyBody, stamped } from '../../publish/bodies.ts'
import { type Change, changesOf } from '../../publish/changes.ts'
import { checkAccepted, checkNotExpired } from '../../publish/checks.ts'
import { LEAK_STEPS } from '../../publish/warnings.ts'
import { countSigners } from '../../verify/quorum.ts'
import { verifyFiles } from '../../verify/verify-files.ts'
import { readPinnedRoot } from '../../verify/walk-roots.ts'
import { type Draft, draftId, fileOf, type Unfinished } from './draft.ts'
import { describeLineage } from './lineage.ts'
import { bodyOf, dialect, type Publication, signedListsOf } from './publication.ts'
import type { SigningKeys } from './signing-keys.ts'

const DAY_MS = 24 * 60 * 60 * 1000
/** How long what people sign is valid. */
// Limit: lifetime of `root`, `targets` and delegated roles. Beyond it: `METADATA_EXPIRED`.
const SIGNED_BY_PEOPLE_MS = 366 * DAY_MS
/** How long nodes believe that there is nothing newer. */
// Limit: time between two renewals of the signed metadata. Allowed: `FRESH_MS`, or the publisher's `freshMs`.
// Beyond it: `METADATA_EXPIRED`.
const FRESH_MS = 14 * DAY_MS
const MIN_FRESH_MS = 60_000
/** The member of the timestamp that keeps the option `freshMs` for later publications. Nodes ignore it. */
const FRESH_MEMBER = 'x-leastwise-fresh-ms'

export function checkFreshMs(freshMs: number = FRESH_MS): void {
  if (!Number.isInteger(freshMs) || freshMs < MIN_FRESH_MS || freshMs > SIGNED_BY_PEOPLE_MS)
    throw new RangeError('freshMs has to be a whole number of milliseconds, from one minute to 366 days')
}

function publishedFreshMs(published: Publication | null): number {
  const timestamp = published?.files.get('timestamp')
  const freshMs = timestamp === undefined ? undefined : bodyOf(timestamp).get(FRESH_MEMBER)
  return typeof freshMs === 'number' ? Math.min(Math.max(freshMs, MIN_FRESH_MS), SIGNED_BY_PEOPLE_MS) : FRESH_MS
}

/** Warns if the last publication was made at a later time. Nodes refuse what a clock that is far behind has signed. */
export function clockWarnings({ published, now }: Desk): readonly string[] {
  const timestamp = published?.files.get('timestamp')
  if (timestamp === undefined) return []
  // A timestamp stores only its expiry, so its lifetime is subtracted.
  const madeAt = dialect.readTimestamp(timestamp).expires - publishedFreshMs(published)
  if (madeAt <= now + CLOCK_TOLERANCE_MS) return []
  return [
    `the last publication was made at ${new Date(madeAt).toISOString()}, which is later than this machine's time; if this clock is wrong, set it, and call publisher.renew()`,
  ]
}

/** The state of one role's metadata in a draft, which is a change that waits for signatures. */
export interface DraftRole {
  readonly role: string
  /** How the draft differs from the role's published metadata. */
  readonly changes: readonly Change[]
  /** How many more signatures the role's metadata needs. */
  readonly missing: number
}

/** A summary of one role's published metadata: its version, expiry and keys. */
export interface RoleFacts {
  readonly role: string
  readonly version: number
  /** When the role's metadata expires, in epoch milliseconds. */
  readonly expires: number
  /** The number of keys of the role. `threshold` of them must sign. */
  readonly keys: number
  readonly threshold: number
}

/** A draft: a change of the repository that is not published yet, because it needs more signatures. */
export interface DraftFacts {
  /** The id to pass to `countersign`. It is a hash of the draft's content. */
  readonly id: string
  readonly roles: readonly DraftRole[]
}

/** The new bodies of metadata files, by role. Their versions and expiry times are set later. */
export type Edits = ReadonlyMap<string, JsonObject>

/** The context in which a draft is made: the current publication, the operator's keys and the time. */
export interface Desk {
  /** The current publication, or `null` before the first one. */
  readonly published: Publication | null
  readonly keys: SigningKeys
  readonly now: number
}

/** Whether each publication makes a new file for this role. The other files change only when people sign a change. */
export const isMade = (role: string): boolean => role === 'timestamp' || role === 'snapshot'

const unsigned = (
  body: JsonObject,
  { version, lifetimeMs, now }: { version: number; lifetimeMs: number; now: number },
): Unfinished => ({
  body: stamped(body, version, now + lifetimeMs),
  signatures: new Map(),
})

/** Returns the version number of a role's next metadata file. */
export function nextVersion(role: string, published: Publication | null): number {
  const next = 1 + ((role === 'root' ? published?.root.root.version : published?.versions.get(role)) ?? 0)
  if (!Number.isSafeInteger(next))
    throw new TrustError(
      'METADATA_MALFORMED',
      `the folder public has used up the version numbers of ${role}, so a key may have leaked; ${LEAK_STEPS}`,
    )
  return next
}

/** Turns edits into an unsigned draft. Each file gets its next version and a new expiry time. */
export function draftOf(edits: Edits, { published, now }: Desk): Draft {
  const draft = [...edits].map(([role, body]) => {
    const version = nextVersion(role, published)
    return [role, unsigned(body, { version, lifetimeMs: SIGNED_BY_PEOPLE_MS, now })] as const
  })
  return new Map(draft)
}

const rootOf = (draft: Draft, published: Publication | null): Root => {
  const changed = draft.get('root')
  if (changed !== undefined) return dialect.readRoot(fileOf(changed))
  if (published === null) throw new TypeError('a first publication needs a root')
  return published.root.root
}

/** Yields the lists of targets as they would be after the draft is published. */
function* lists(draft: Draft, published: Publication | null): Generator<Targets> {
  for (const [role, unfinished] of draft) if (role !== 'root') yield dialect.readTargets(fileOf(unfinished), role)
  for (const [role, file] of published === null ? [] : signedListsOf(published))
    if (!draft.has(role)) yield dialect.readTargets(file, role)
}

/** Returns each set of keys that must sign a role's file. Each set must reach its own threshold. */
function signersOf(role: string, draft: Draft, published: Publication | null): readonly Signers[] {
  const { roles } = rootOf(draft, published)
  // A new root needs the signatures of its own keys, and those of the published root.
  if (role === 'root') return [roles.root, ...(published === null ? [] : [published.root.root.roles.root])]
  if (role === 'timestamp' || role === 'snapshot' || role === 'targets') return [roles[role]]
  return [...lists(draft, published)].flatMap(({ delegations }) =>
    delegations.flatMap((delegation) => (delegation.role === role ? [delegation.signers] : [])),
  )
}

/** Returns the keys that the published root lists for a role. They sign too, for nodes that lack the new root. */
function formerSigners(role: string, published: Publication | null): readonly Signers[] {
  const isTop = role === 'timestamp' || role === 'snapshot' || role === 'targets'
  return isTop && published !== null ? [published.root.root.roles[role]] : []
}

async function sign(
  role: string,
  { body, signatures }: Unfinished,
  draft: Draft,
  { published, keys }: Desk,
): Promise<Unfinished> {
  const all = new Map(signatures)
  const signers = [...signersOf(role, draft, published), ...formerSigners(role, published)]
  for (const id of new Set(signers.flatMap((each) => [...each.keys.keys()]))) {
    const key = all.has(id) ? null : await keys.find(id)
    if (key !== null) all.set(id, formatHex(await key.sign(canonicalJson(body))))
  }
  return { body, signatures: all }
}

/** Returns the draft with additional signatures from each required key that this operator has. */
export async function signDraft(draft: Draft, desk: Desk): Promise<Draft> {
  const signed = new Map<string, Unfinished>()
  for (const [role, unfinished] of draft) signed.set(role, await sign(role, unfinished, draft, desk))
  return signed
}

const metadataOf = (role: string, file: Uint8Array): Metadata => {
  if (role === 'root') return dialect.readRoot(file)
  if (role === 'timestamp') return dialect.readTimestamp(file)
  return role === 'snapshot' ? dialect.readSnapshot(file) : dialect.readTargets(file, role)
}

/** Whether a key that `published` lists for a role has signed this file of the role. */
export const hasPresentSigner = (published: Publication, role: string, file: Uint8Array): boolean =>
  signersOf(role, new Map(), published).some((signers) => countSigners(metadataOf(role, file), signers) > 0)

/** Returns a summary of each role's published metadata. */
export function rolesOf(published: Publication): readonly RoleFacts[] {
  return [['root', published.root.bytes] as const, ...published.files].map(([role, file]) => {
    const { version, expires } = metadataOf(role, file)
    const [signers] = signersOf(role, new Map(), published)
    return { role, version, expires, keys: signers?.keys.size ?? 0, threshold: signers?.threshold ?? 0 }
  })
}

/** Returns the changes in a draft, and how many signatures each of its roles still needs. */
export function factsOf(draft: Draft, published: Publication | null): DraftFacts {
  const signed = published === null ? null : signedListsOf(published)
  const roles = [...draft].map(([role, unfinished]): DraftRole => {
    const metadata = metadataOf(role, fileOf(unfinished))
    const lacks = signersOf(role, draft, published).map((each) => each.threshold - countSigners(metadata, each))
    const before = role === 'root' ? published?.root.bytes : signed?.get(role)
    const changes = changesOf(before === undefined ? null : bodyOf(before), unfinished.body)
    // A file that no role delegates to cannot be signed. It counts as lacking one signature, so it is never published.
    return { role, changes, missing: lacks.length === 0 ? 1 : Math.max(0, ...lacks) }
  })
  return { id: draftId(draft), roles }
}

/** Returns the entry by which the snapshot names each other file, and the timestamp names the snapshot. */
const describeFile = (role: string, file: Uint8Array): object => ({
  version: metadataOf(role, file).version,
  length: file.length,
  hashes: { sha256: formatHex(systemDigest.sha256(file)) },
})

/** An expired root alone only causes a warning. An expired `targets` would fail the verification, so it is refused. */
function checkTargetsNotExpired(targetsFile: Uint8Array | undefined, root: Root, now: number): void {
  if (targetsFile === undefined) return
  const targets = { role: 'targets', expires: metadataOf('targets', targetsFile).expires }
  // The root is passed too, so that one error names all roles that need a renewal.
  if (targets.expires <= now) checkNotExpired([{ role: 'root', expires: root.expires }, targets], now)
}

/**
 * Turns a fully signed draft into a publication. It adds a new snapshot and a new timestamp, and verifies the result as
 * a node would.
 *
 * @returns The publication. If this operator lacks keys for the snapshot or the timestamp, those roles instead.
 */
export async function complete(
  draft: Draft,
  desk: Desk,
  freshMs: number = publishedFreshMs(desk.published),
): Promise<Publication | readonly DraftRole[]> {
  const { published, now } = desk
  const draftedRoot = draft.get('root')
  const files = new Map([...(published?.files ?? [])].filter(([role]) => !isMade(role)))
  for (const [role, unfinished] of draft) if (role !== 'root') files.set(role, fileOf(unfinished))

  const missing: DraftRole[] = []
  /** If this operator lacks keys for the role, that is noted in `missing`. */
  const makeSignedFile = async (role: 'timestamp' | 'snapshot', meta: object): Promise<Uint8Array> => {
    const version = nextVersion(role, published)
    const lifetime = role === 'timestamp' && freshMs !== FRESH_MS ? { [FRESH_MEMBER]: freshMs } : {}
    // The lineage lists the replaced files. It reveals when two operators have changed the same version of a file.
    const lineage = role === 'snapshot' ? describeLineage(published, draft.keys()) : {}
    const fresh = unsigned(emptyBody(role, { meta, ...lifetime, ...lineage }), { version, lifetimeMs: freshMs, now })
    const file = fileOf(await sign(role, fresh, draft, desk))
    const [needed] = signersOf(role, draft, published)
    const lack = needed === undefined ? 0 : needed.threshold - countSigners(metadataOf(role, file), needed)
    if (lack > 0) missing.push({ role, changes: [], missing: lack })
    return file
  }
  const named = [...files].map(([role, file]) => [`${role}.json`, describeFile(role, file)] as const)
  const snapshot = await makeSignedFile('snapshot', Object.fromEntries(named))
  const timestamp = await makeSignedFile('timestamp', { 'snapshot.json': describeFile('snapshot', snapshot) })
  if (missing.length > 0) return missing

  files.set('snapshot', snapshot).set('timestamp', timestamp)
  const nextRoot = draftedRoot === undefined ? published?.root : readPinnedRoot(fileOf(draftedRoot), dialect)
  if (nextRoot === undefined) throw new TypeError('a first publication needs a root')
  const versions = new Map(published?.versions)
  checkTargetsNotExpired(files.get('targets'), nextRoot.root, now)
  const { repository } = await verifyFiles({
    dialect,
    digest: systemDigest,
    root: nextRoot.root,
    rootBytes: nextRoot.bytes,
    versions,
    now,
    fetch: async (role) => files.get(role) ?? null,
  })
  // `verifyFiles` only notes a delegated role that nodes would refuse. This throws if the draft changes such a role.
  checkAccepted(repository.targets, draft.keys())
  return { root: nextRoot, files, versions, top: repository.targets }
}
