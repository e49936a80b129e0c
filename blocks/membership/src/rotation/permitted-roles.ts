import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { isSubjectPermitted, type LeafSubject } from '@leastwise/identity/issuing/leaf-template.ts'

/**
 * Refuses the issuer of a rotation if a role has members, and its name constraints permit none of them. One member
 * suffices, because an operator may rotate first, and evict an excluded zone afterwards.
 *
 * @throws {@link IdentityError} `ROTATION_TARGET_UNFIT`.
 */
export function checkIssuerPermitsRoles(
  { nameConstraints }: Certificate,
  listMembers: () => readonly LeafSubject[],
): void {
  if (nameConstraints === null) return
  const members = listMembers()
  for (const role of new Set(members.map((member) => member.role)))
    if (!members.some((member) => member.role === role && isSubjectPermitted(nameConstraints, member)))
      throw new IdentityError(
        'ROTATION_TARGET_UNFIT',
        `the name constraints of the new root permit no ${role} of this cluster; give a root without name constraints`,
      )
}
