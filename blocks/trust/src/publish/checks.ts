import { isPem } from '../admit/policy.ts'
import { TrustError } from '../errors.ts'
import { type Role, rolesBelow } from '../verify/repository.ts'

/** When the metadata of a role expires, in epoch milliseconds. */
export interface RoleEnd {
  readonly role: string
  readonly expires: number
}

/** File systems allow 255 bytes. The version, the ending and the name of a temporary file need the rest. */
const MAX_FILE_NAME_CHARS = 228

/**
 * Checks that none of these roles has expired, which would make nodes refuse all work.
 *
 * @throws {@link TrustError} `METADATA_EXPIRED`
 */
export function checkNotExpired(roles: readonly RoleEnd[], now: number): void {
  const ended = roles.filter(({ expires }) => !(now < expires)).map(({ role }) => role)
  if (ended.length > 0)
    throw new TrustError(
      'METADATA_EXPIRED',
      `nothing was published, because nodes refuse all work while ${ended.join(' and ')} ${ended.length > 1 ? 'have' : 'has'} expired; call publisher.renew(${JSON.stringify(ended)})`,
    )
}

/** Returns the delegated roles that nodes refuse, each with the code of the refusal. */
export function refusedRoles(top: Role): ReadonlyMap<string, TrustError['code']> {
  const delegations = [...rolesBelow(top)].flatMap(({ delegated }) => delegated)
  return new Map(
    delegations.flatMap(({ delegation, role }) => (typeof role === 'string' ? [[delegation.role, role]] : [])),
  )
}

/**
 * Checks that nodes would accept each of the changed roles.
 *
 * @throws {@link TrustError} with the code with which nodes would refuse a role.
 */
export function checkAccepted(top: Role, changed: Iterable<string>): void {
  const refused = refusedRoles(top)
  for (const role of changed) {
    const code = refused.get(role)
    if (code !== undefined)
      throw new TrustError(
        code,
        `nothing was published, because nodes would refuse the role ${role}; sign less with it`,
      )
  }
}

/**
 * Validates the name of a new role.
 *
 * @throws {@link TrustError} `NAME_INVALID` if it is too long for a file name, or looks like a key in PEM.
 */
export function checkRoleFileName(role: string): void {
  if (isPem(role) || encodeURIComponent(role).length > MAX_FILE_NAME_CHARS)
    throw new TrustError('NAME_INVALID', 'the name of a role is too long for a file, or is a key; choose another')
}
