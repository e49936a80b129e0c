import { TrustError, type TrustErrorCode } from '../errors.ts'
import { CLOCK_TOLERANCE_MS } from '../limits.ts'
import type { Delegation, Target, Targets } from '../metadata.ts'

/** A role whose list of targets was verified, and those that it leaves a part of the names to. */
export interface Role {
  readonly name: string
  readonly metadata: Targets
  readonly delegated: readonly DelegatedRole[]
}

/** A delegation and where it leads. */
export interface DelegatedRole {
  readonly delegation: Delegation
  /** The role, or why it is refused. */
  readonly role: Role | TrustErrorCode
}

/** Metadata that belongs together and was verified as a whole. It never changes. */
export interface Repository {
  /** When that was, in ms since 1970. */
  readonly checked: number
  /** From then on nothing in it counts any more. */
  readonly expires: number
  readonly targets: Role
  /** Of a Notary collection: the image name that its root certifies. Its targets are tags of that image. */
  readonly collection?: string
}

/** A target, and a role that has signed it. */
export interface SignedTarget extends Target {
  readonly role: string
  /** The role that delegated to it; `null` for the top one. Any role can delegate to whatever name it likes. */
  readonly delegator: string | null
}

/** Returns a role, and each role that was verified through its delegations. */
export function rolesBelow(top: Role): ReadonlySet<Role> {
  const roles = new Set([top])
  for (const { delegated } of roles) for (const { role } of delegated) if (typeof role !== 'string') roles.add(role)
  return roles
}

/**
 * Refuses an instant at which the repository says nothing.
 *
 * @throws {@link TrustError} `METADATA_EXPIRED` or `CLOCK_SET_BACK`.
 */
export function checkInstant({ checked, expires }: Repository, now: number): void {
  if (now < checked - CLOCK_TOLERANCE_MS)
    throw new TrustError('CLOCK_SET_BACK', 'the clock shows less than when metadata was checked last; set it right')
  if (!(now < expires)) throw new TrustError('METADATA_EXPIRED', 'metadata has expired; publish it again, then refresh')
}

/**
 * Looks a name up as the delegations say: each role before those that it delegates to, in their order.
 *
 * For Docker Notary: `systemTrust({ …, dialect: 'notary' })` reads the repository of one image name from a Notary
 * server. `findTarget(repository, tag, now)` gives the digest of a tag and who signed it. `targets/releases` comes
 * first, as for `docker pull`. `admit` allows the tags that this role or `targets` has signed, and `signTags` signs tags.
 *
 * Pin the first root. A newer root is reached over every version between them. RSA signatures count with PSS padding
 * only.
 *
 * @returns Every role that vouches for the name, the one that decides first. They may vouch for different content.
 * @throws {@link TrustError} `METADATA_EXPIRED` or `CLOCK_SET_BACK`; and, if the decision is up to a role that is refused, the code of that.
 */
export function findTarget(repository: Repository, name: string, now: number): readonly SignedTarget[] {
  checkInstant(repository, now)
  const found: SignedTarget[] = []
  const seen = new Set<string>()
  /** Each of the two returns whether the search ends here. */
  const follow = ({ delegation, role: next }: DelegatedRole, delegator: string): boolean => {
    if (!delegation.covers(name) || seen.has(delegation.role)) return false
    seen.add(delegation.role)
    const fault = typeof next === 'string' ? next : now < next.metadata.expires ? null : 'METADATA_EXPIRED'
    if (fault === null) return search(next as Role, delegator) || delegation.terminating
    // A later role must not decide in the place of a role that an attacker may have caused to fail.
    if (found.length > 0) return true
    throw new TrustError(fault, 'a role that decides about this name is refused; its signers must publish it again')
  }
  const search = ({ name: role, metadata, delegated }: Role, delegator: string | null): boolean => {
    if (delegated.some((each) => each.delegation.overrides === true && follow(each, role))) return true
    const target = metadata.targets.get(name)
    if (target !== undefined) found.push({ ...target, role, delegator })
    return delegated.some((each) => follow(each, role))
  }
  search(repository.targets, null)
  return found
}
