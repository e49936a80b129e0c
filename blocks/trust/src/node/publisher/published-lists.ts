// Each role signs a list of targets, such as work, the policy and sealed values. This file reads those lists from a
// publication, and checks the names of new targets.
//
// A publication is one version of the signed metadata, with one file for each role. Whoever has the snapshot key can
// put any file there for a delegated role. So a list counts only if its role has signed it: `signedListsOf` returns
// those files. `refusedRoles` returns the roles whose file fails the verification under some delegation.

import { canonicalTargetName } from '../../admit/image-reference.ts'
import { POLICY_NAME, type Policy } from '../../admit/policy.ts'
import { policyOf } from '../../admit/signed-work.ts'
import { TrustError } from '../../errors.ts'
import type { JsonObject } from '../../json/json.ts'
import type { Targets } from '../../metadata.ts'
import { emptyTargets, type TopRole } from '../../publish/bodies.ts'
import { refusedRoles } from '../../publish/checks.ts'
import { findZone, isSealingTarget, secretsOfZone, zoneTargetName } from '../../sealed/sealed-targets.ts'
import { bodyOf, dialect, type Publication, signedListsOf } from '../publications/publication.ts'

/** Whether a string is a valid name for signed work or a role: 1 to 512 characters, without control characters. */
export const isName = (name: string): boolean => /^[^\p{C}]{1,512}$/u.test(name)
/** The top role for work. It signs the policy, and delegates to further roles. */
export const TOP = 'targets'
/** The four roles whose keys the root lists. */
const TOP_ROLES: readonly TopRole[] = ['root', 'timestamp', 'snapshot', 'targets']

export const isTopRole = (role: string): role is TopRole => (TOP_ROLES as readonly string[]).includes(role)

/** Whether a role has a delegation, but no file that nodes accept. */
export const isRefused = (published: Publication, role: string): boolean =>
  !signedListsOf(published).has(role) && refusedRoles(published.top).has(role)

/** Returns the signed part of a role's file as plain JSON. The role's next change builds on it. */
export const listOf = (published: Publication, role: string): JsonObject => {
  if (isRefused(published, role))
    throw new TrustError(
      'DELEGATION_REFUSED',
      `the role ${role} has not signed its file in the folder public; restore that folder, or begin an empty list with publisher.rotate(${JSON.stringify(role)})`,
    )
  const file = signedListsOf(published).get(role)
  if (file === undefined) throw new TrustError('ROLE_UNKNOWN', 'there is no role with this name; delegate to it first')
  return bodyOf(file)
}

/** Returns the list that new keys of a role sign. It is empty if the former keys have not signed the present one. */
export const listForNewKeys = (published: Publication, role: string): JsonObject =>
  isRefused(published, role) ? emptyTargets() : listOf(published, role)

/** Returns each role that has signed its file, with its parsed list. */
export const lists = (published: Publication): readonly (readonly [string, Targets])[] =>
  [...signedListsOf(published)].map(([role, file]) => [role, dialect.readTargets(file, role)] as const)

export const presentPolicy = (published: Publication): Policy => {
  const top = lists(published).find(([role]) => role === TOP)
  const policy = top === undefined ? null : policyOf(top[1])
  if (policy === null)
    throw new TrustError(
      'METADATA_MALFORMED',
      'the repository has no policy that can be read; set one, with its managers',
    )
  return policy
}

/** Refuses invalid names of work, the name of the policy in the top role, and names that a role may not sign. */
export const checkNames = (names: readonly string[], role: string, published: Publication): void => {
  if (!names.every((name) => isName(name) && (role !== TOP || name !== POLICY_NAME)))
    throw new TrustError('NAME_INVALID', `work needs a name of 1 to 512 characters, and not "${POLICY_NAME}"`)
  if (role === TOP) return
  // `TOP` may sign any other name. A delegated role needs a delegation that covers the name.
  const given = lists(published).flatMap(([, { delegations }]) => delegations.filter((each) => each.role === role))
  if (!names.every((name) => given.some(({ covers }) => covers(name))))
    throw new TrustError('DELEGATION_REFUSED', 'this role was not given work of that name; delegate it first')
}

/** Refuses work that would replace a zone or a sealed value, and the withdrawal of a zone that has values. */
export function checkKeepsZones(
  work: Readonly<Record<string, object | null>>,
  { top: { metadata } }: Publication,
): void {
  for (const [name, one] of Object.entries(work)) {
    if (!isSealingTarget(metadata.targets.get(name))) continue
    // Null withdraws the name. Any other value is work, which would replace the zone or the sealed value.
    if (one !== null)
      throw new TrustError('NAME_INVALID', 'a zone or a sealed secret has this name; choose another one')
    // A zone is named `zones/ZONE`. The name of a sealed value yields no zone here, so its withdrawal passes.
    const zone = name.slice(zoneTargetName('').length)
    if (findZone(metadata, zone) !== null && secretsOfZone(metadata, zone).size > 0)
      throw new TrustError('NAME_INVALID', `the zone has sealed secrets; revoke each sealed/${zone}/NAME first`)
  }
}

/**
 * Returns the signed names that are other spellings of the given images. If they stayed, their older digests would
 * still be accepted.
 */
export function otherSpellings(images: readonly string[], signed: Iterable<string>): readonly string[] {
  const canonical = new Set(images.flatMap((name) => canonicalTargetName(name) ?? []))
  return canonical.size === 0 ? [] : [...signed].filter((name) => canonical.has(canonicalTargetName(name) ?? ''))
}
