import { formatHex } from '@leastwise/base'
import type { Digest } from '@leastwise/identity/ports.ts'
import { TrustError, type TrustErrorCode } from '../errors.ts'
import { MAX_DELEGATIONS, MAX_SNAPSHOT_BYTES, MAX_TARGETS_BYTES, MAX_TIMESTAMP_BYTES } from '../limits.ts'
import type { Delegation, Dialect, FileFacts, Metadata, Root, Signers, Snapshot, Targets } from '../metadata.ts'
import { isSignedBy } from './quorum.ts'
import type { DelegatedRole, Repository, Role } from './repository.ts'

/** Options of {@link verifyFiles}. */
export interface FileChecks {
  readonly dialect: Dialect
  readonly digest: Digest
  /** The newest verified root. `rootBytes` is its file. */
  readonly root: Root
  readonly rootBytes: Uint8Array
  /**
   * Returns the file of a role, or `null` if it is missing. `facts` has the version, length and digest that another
   * file records for it, and is `null` for the timestamp.
   */
  readonly fetch: (role: string, facts: FileFacts | null, maxBytes: number) => Promise<Uint8Array | null>
  /** The newest version of each file that was ever verified. `verifyFiles` updates this map. */
  readonly versions: Map<string, number>
  /** The current time. With `null`, expiry is not checked here, but later when a target is looked up. */
  readonly now: number | null
}

/** The verified metadata of one publication, and its files by role. */
export interface VerifiedFiles {
  readonly repository: Omit<Repository, 'checked'>
  readonly files: ReadonlyMap<string, Uint8Array>
}

/**
 * The errors that the signers of a delegated role can cause. They affect only the names that are delegated to that
 * role.
 */
const FAULTS_OF_SIGNERS: ReadonlySet<string> = new Set<TrustErrorCode>([
  'METADATA_MALFORMED',
  'METADATA_TOO_LARGE',
  'METADATA_UNSIGNED',
  'METADATA_ROLLED_BACK',
])

const refuse = (code: TrustErrorCode, role: string, what: string): TrustError =>
  new TrustError(code, `${role === 'timestamp' || role === 'snapshot' ? role : 'list of targets'} ${what}`)

/**
 * Verifies all metadata under a trusted root. The timestamp identifies the snapshot, and the snapshot identifies each
 * targets file.
 *
 * @throws {@link TrustError} if a file is missing, invalid or expired.
 */
export async function verifyFiles(checks: FileChecks): Promise<VerifiedFiles> {
  const { dialect, digest, root, versions, now } = checks
  const files = new Map<string, Uint8Array>()

  const checkVersion = (role: string, version: number): void => {
    if (version < (versions.get(role) ?? 0))
      throw refuse('METADATA_ROLLED_BACK', role, 'is older than one that was seen before; ask another source')
  }
  const load = async <Kind extends Metadata>(
    role: string,
    facts: FileFacts | null,
    maxBytes: number,
    read: (bytes: Uint8Array) => Kind,
  ): Promise<Kind> => {
    const most = Math.min(facts?.length ?? maxBytes, maxBytes)
    const bytes = await checks.fetch(role, facts, most)
    if (bytes === null) throw refuse('METADATA_MISSING', role, 'is not at the source')
    if (bytes.length > most) throw refuse('METADATA_TOO_LARGE', role, `has over ${most} bytes`)
    const [length, sha256] = [facts?.length ?? null, facts?.sha256 ?? null]
    if ((length !== null && length !== bytes.length) || (sha256 !== null && sha256 !== formatHex(digest.sha256(bytes))))
      throw refuse('METADATA_MIXED', role, 'is not the one that the file above it names; the source mixes versions')
    const metadata = read(bytes)
    files.set(role, bytes)
    return metadata
  }
  const accept = (role: string, metadata: Metadata, signers: Signers, version: number | null): void => {
    if (!isSignedBy(metadata, signers)) throw refuse('METADATA_UNSIGNED', role, 'is not signed by enough of its keys')
    if (version !== null && version !== metadata.version)
      throw refuse(
        'METADATA_MIXED',
        role,
        'has another version than the file above it names; the source mixes versions',
      )
    checkVersion(role, metadata.version)
  }
  const remember = (role: string, { version }: Metadata): void => {
    versions.set(role, version)
  }
  const checkExpiry = (role: string, { expires }: Metadata): void => {
    if (now !== null && !(now < expires))
      throw refuse('METADATA_EXPIRED', role, 'has expired; renew it, or look whether the source is kept back')
  }

  const timestamp = await load('timestamp', null, MAX_TIMESTAMP_BYTES, dialect.readTimestamp)
  accept('timestamp', timestamp, root.roles.timestamp, null)
  checkVersion('snapshot', timestamp.snapshot.version ?? Number.MAX_SAFE_INTEGER)
  checkExpiry('timestamp', timestamp)
  remember('timestamp', timestamp)
  // Also while the snapshot itself cannot be had.
  if (timestamp.snapshot.version !== null) versions.set('snapshot', timestamp.snapshot.version)

  const snapshot = await load('snapshot', timestamp.snapshot, MAX_SNAPSHOT_BYTES, dialect.readSnapshot)
  accept('snapshot', snapshot, root.roles.snapshot, timestamp.snapshot.version)
  checkNamedFiles(snapshot, checks)
  checkExpiry('snapshot', snapshot)
  remember('snapshot', snapshot)
  for (const [role, { version }] of snapshot.files) if (version !== null) versions.set(role, version)

  const loaded = new Map<string, Targets>()
  const targetsOf = async (role: string, facts: FileFacts): Promise<Targets> => {
    const known = loaded.get(role)
    if (known !== undefined) return known
    const targets = await load(role, facts, MAX_TARGETS_BYTES, (bytes) => dialect.readTargets(bytes, role))
    loaded.set(role, targets)
    return targets
  }
  const factsOf = (role: string): FileFacts | null => snapshot.files.get(role) ?? null

  const facts = factsOf('targets')
  if (facts === null) throw refuse('METADATA_MISSING', 'targets', 'is not named by the snapshot')
  const targets = await targetsOf('targets', facts)
  accept('targets', targets, root.roles.targets, facts.version)
  checkExpiry('targets', targets)
  remember('targets', targets)

  /** Where a delegation leads, without the delegations of that role. */
  const follow = async ({ role, signers }: Delegation, named: FileFacts): Promise<Targets | TrustErrorCode> => {
    try {
      const metadata = await targetsOf(role, named)
      accept(role, metadata, signers, named.version)
      remember(role, metadata)
      return metadata
    } catch (error) {
      if (!(error instanceof TrustError) || !FAULTS_OF_SIGNERS.has(error.code)) throw error
      return error.code === 'METADATA_UNSIGNED' ? 'DELEGATION_REFUSED' : error.code
    }
  }

  const roles = new Map<string, Role>()
  const waiting: { readonly metadata: Targets; readonly delegated: DelegatedRole[] }[] = []
  const roleOf = (name: string, metadata: Targets): Role => {
    const known = roles.get(name)
    if (known !== undefined) return known
    const delegated: DelegatedRole[] = []
    const role = { name, metadata, delegated }
    roles.set(name, role)
    waiting.push({ metadata, delegated })
    return role
  }
  const top = roleOf('targets', targets)
  let count = 0
  // Those nearer to the top first, so that no team can use up what the others need.
  for (const { metadata, delegated } of waiting) {
    for (const delegation of metadata.delegations) {
      count += 1
      const named = factsOf(delegation.role)
      // Docker's delegations have no file before their first target.
      if (named === null && !dialect.keepsRoles) continue
      const found =
        count > MAX_DELEGATIONS
          ? 'METADATA_TOO_LARGE'
          : named === null
            ? 'METADATA_MISSING'
            : await follow(delegation, named)
      delegated.push({ delegation, role: typeof found === 'string' ? found : roleOf(delegation.role, found) })
    }
  }
  const expires = Math.min(root.expires, timestamp.expires, snapshot.expires, targets.expires)
  const { collection } = root
  return { repository: { expires, targets: top, ...(collection === undefined ? {} : { collection }) }, files }
}

/** Holds what a snapshot names against what was seen before, and against the root. */
function checkNamedFiles({ files }: Snapshot, { dialect, digest, rootBytes, versions }: FileChecks): void {
  for (const [role, version] of versions) {
    if (role === 'timestamp' || role === 'snapshot') continue
    const facts = files.get(role)
    if (facts === undefined ? dialect.keepsRoles : (facts.version ?? version) < version)
      throw refuse('METADATA_ROLLED_BACK', 'snapshot', 'names older files than one that was seen before')
  }
  const sha256 = files.get('root')?.sha256 ?? null
  if (sha256 !== null && sha256 !== formatHex(digest.sha256(rootBytes)))
    throw refuse('METADATA_MIXED', 'snapshot', 'goes with another root than the source has')
}
