import { TrustError, type TrustErrorCode } from '../errors.ts'
import { CLOCK_TOLERANCE_MS } from '../limits.ts'
import type { Delegation, Target, Targets } from '../metadata.ts'

/** A role whose targets file is verified, with the roles to which it delegates. */
export interface Role {
  readonly name: string
  readonly metadata: Targets
  readonly delegated: readonly DelegatedRole[]
}

/** A delegation, with the result of verifying the delegated role. */
export interface DelegatedRole {
  readonly delegation: Delegation
  /** The verified role, or the error code with which it was refused. */
  readonly role: Role | TrustErrorCode
}

/** One consistent version of the operators' signed metadata, which a node has verified. It is immutable. */
export interface Repository {
  /** When the metadata was verified, in epoch milliseconds. */
  readonly checked: number
  /** When the metadata expires, in epoch milliseconds. From then on, it allows no new work. */
  readonly expires: number
  readonly targets: Role
  /** For a Notary collection, the image name in its root certificate. The targets are the tags of that image. */
  readonly collection?: string
}

/** A signed item (a target), with the role that has signed it. */
export interface SignedTarget extends Target {
  readonly role: string
  /**
   * The role that has delegated to `role`, or `null` for the top role. Check it too, because any role can create a
   * delegated role with any name.
   */
  readonly delegator: string | null
}

/** Returns `top` and all verified roles to which it delegates, directly or indirectly. */
export function rolesBelow(top: Role): ReadonlySet<Role> {
  const roles = new Set([top])
  for (const { delegated } of roles) for (const { role } of delegated) if (typeof role !== 'string') roles.add(role)
  return roles
}

/**
 * Checks that the metadata is valid at `now`: it has not expired, and the clock was not set back.
 *
 * @throws {@link TrustError} `METADATA_EXPIRED` or `CLOCK_SET_BACK`.
 */
export function checkInstant({ checked, expires }: Repository, now: number): void {
  if (now < checked - CLOCK_TOLERANCE_MS)
    throw new TrustError('CLOCK_SET_BACK', 'the clock shows less than when metadata was checked last; set it right')
  if (!(now < expires)) throw new TrustError('METADATA_EXPIRED', 'metadata has expired; its operators must renew it')
}

/**
 * Finds the signed targets with a name. It searches each role before the roles to which it delegates, in the order of
 * the delegations.
 *
 * For Docker Notary, `systemTrust({ …, dialect: 'notary' })` reads the collection of one image name from a Notary
 * server. `findTarget(repository, tag, now)` then returns the digest of a tag, and who has signed it.
 * `targets/releases` has priority, as for `docker pull`. `admit` allows the tags that this role or `targets` has
 * signed, and `signTags` signs tags.
 *
 * Pin the first root. A newer root is verified through every version in between. RSA signatures are accepted only with
 * PSS padding.
 *
 * @returns One entry for each role that has signed the name, in the order of priority. Their digests may differ.
 * @throws {@link TrustError} `METADATA_EXPIRED` or `CLOCK_SET_BACK`. If the search reaches a refused role before any
 *   match, the code with which that role was refused.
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
