import { canonicalTargetName, parseImage } from '../admit/image-reference.ts'
import { isPem, POLICY_NAME, type Policy, type Rule } from '../admit/policy.ts'
import { imageRules, namedImageRules, ruleFor } from '../admit/rules.ts'
import { policyOf, statementOf } from '../admit/signed-work.ts'
import type { Target, Targets } from '../metadata.ts'
import { isSealingTarget, listZones } from '../sealed/sealed-targets.ts'
import { type Repository, type Role, rolesBelow } from '../verify/repository.ts'
import { type RoleEnd, refusedRoles } from './checks.ts'

const DAY_MS = 24 * 60 * 60 * 1000
const WARNING_MS = 30 * DAY_MS
const MAX_LISTED_NAMES = 50

/** These roles are valid for less than 30 days, and each publication renews them. */
const isTimed = (role: string): boolean => role === 'snapshot' || role === 'timestamp'

export function listNames(names: readonly string[]): string {
  const more = names.length > MAX_LISTED_NAMES ? ` and ${names.length - MAX_LISTED_NAMES} more` : ''
  return `${names.slice(0, MAX_LISTED_NAMES).join(', ')}${more}`
}

function* endWarnings(roles: readonly RoleEnd[], now: number): Generator<string> {
  for (const { role, expires } of roles) {
    const remedy = `call publisher.renew(${isTimed(role) ? '' : JSON.stringify([role])})`
    const days = Math.ceil((expires - now) / DAY_MS)
    if (expires <= now) yield `the role ${role} has expired, and nodes refuse the work that depends on it; ${remedy}`
    else if (!isTimed(role) && expires - now <= WARNING_MS)
      yield `the role ${role} expires in ${days === 1 ? '1 day' : `${days} days`}; ${remedy}`
  }
}

function* policyWarnings({ name, metadata }: Role): Generator<string> {
  const policy = policyOf(metadata)
  if (policy === null) yield 'the policy cannot be read, so nodes refuse all work; set one with publisher.setPolicy()'
  const known = new Set([name, ...metadata.delegations.map(({ role }) => role)])
  for (const signer of new Set(policy?.rules.flatMap(({ signers }) => signers)))
    if (!isPem(signer) && !known.has(signer))
      yield `the policy names the signer ${signer}, which is not a role; correct the policy, or call publisher.delegate()`
}

/**
 * Returns warnings about problems that make nodes refuse work now or within 30 days, and about sealed values that a
 * removed key could read.
 */
export const findWarnings = (top: Role, roles: readonly RoleEnd[], now: number): readonly string[] => [
  ...endWarnings(roles, now),
  ...[...refusedRoles(top)].map(
    ([role, code]) => `nodes refuse the role ${role} (${code}); call publisher.rotate(${JSON.stringify(role)})`,
  ),
  ...policyWarnings(top),
  ...listZones(top.metadata).flatMap(({ zone, exposed }) =>
    exposed.length === 0
      ? []
      : `a removed key could read these secrets of the zone ${zone}: ${listNames(exposed)}; change each value at its source, and seal the new one`,
  ),
  ...listZones(top.metadata).flatMap(({ zone, lost }) =>
    lost === undefined
      ? []
      : `these values of the zone ${zone} are lost, because their files or the former zone key were missing: ${listNames(lost)}; seal each again, or restore the files and repeat the command that replaced the zone key`,
  ),
]

/** Yields warnings if the name of a new role gives a file name that some file systems or tools cannot handle. */
export function* roleNameWarnings(role: string, others: Iterable<string>): Generator<string> {
  if (role.startsWith('.'))
    yield `the name of the role ${role} begins with a dot; some web servers and copying tools leave out such files`
  if (['root', ...others].some((other) => other.toLowerCase() === role.toLowerCase()))
    yield `the name of the role ${role} differs from another only in case; some file systems cannot hold both files`
}

/** Returns a warning for each name in a policy that looks like a mistake. */
export function* patternWarnings({ rules }: Policy): Generator<string> {
  for (const name of new Set(rules.flatMap(({ names = [], zones = [] }) => [...names, ...zones])))
    if (name !== name.trim())
      yield `the name or zone ${JSON.stringify(name)} in the policy has spaces around it, which count as a part of it; remove them`
  for (const pattern of new Set(rules.flatMap(({ names = [] }) => names))) {
    if (/^https?:\/\//.test(pattern)) yield 'a rule has a URL among its names, which fits no image; write REGISTRY/PATH'
    else if (/@sha256|\/.*@\*$/.test(pattern))
      yield `the pattern ${pattern} fits no image that a task names by a tag; REGISTRY/PATH covers all tags and digests`
  }
}

/** Messages name the page, and not `--replace`, with which an operator who has not pulled could undo a revocation. */
export const LEAK_STEPS = 'see docs/operations/after-a-leak.md#signing-keys'

/** Yields what a role's new key does not undo after a leak. `list` is what the role has signed so far. */
export function* rotationWarnings(role: string, list: Targets | undefined): Generator<string> {
  if (role === 'root')
    yield `a new node with an older root or reader key still trusts the former keys; after a leak, replace both when all keys are rotated; ${LEAK_STEPS}`
  if (list === undefined) return
  const names = [...list.targets.keys(), ...list.delegations.map((each) => `the delegation to ${each.role}`)]
  if (names.length > 0)
    yield `the new key of ${role} signs again: ${listNames(names)}; if the former key has leaked, revoke this work, which also bans its earlier images, sign it anew, and then rotate snapshot and timestamp; ${LEAK_STEPS}`
}

function isImage(target: Target): boolean {
  const statement = statementOf(target)
  return statement === null || (statement !== 'malformed' && statement.kind === 'image')
}

/** Returns a warning for each image whose name is now signed with another digest. */
export function* replacedDigestWarnings(top: Role, before: Role): Generator<string> {
  const earlier = new Map([...rolesBelow(before)].map(({ name, metadata }) => [name, metadata.targets]))
  for (const { name: role, metadata } of rolesBelow(top)) {
    for (const [name, target] of metadata.targets) {
      const former = earlier.get(role)?.get(name)
      if (former === undefined || former.sha256 === target.sha256 || name === POLICY_NAME) continue
      if (isImage(former) && isImage(target))
        yield `the new digest of ${name} replaces sha256:${former.sha256}; restart the containers that run the former one, or update their service`
    }
  }
}

/** Returns the rules that work has to satisfy, and whether keys can sign it. A key cannot sign a command. */
function rulesOf(repository: Repository, name: string, target: Target): { rules: readonly Rule[]; keysCount: boolean } {
  const statement = statementOf(target)
  const said = statement === 'malformed' ? null : statement
  if (said !== null && said.kind !== 'image')
    return { rules: [ruleFor(repository, name) ?? []].flat(), keysCount: false }
  const keysCount = (said?.command.length ?? 0) === 0
  const [named, own] = [parseImage(said?.image ?? ''), parseImage(canonicalTargetName(name) ?? '')]
  if (named !== null) return { rules: namedImageRules(repository, { name, image: named }), keysCount }
  return { rules: own === null ? [] : imageRules(repository, own), keysCount }
}

/**
 * Returns warnings for the changed work that the policy does not accept. If the policy has changed, it checks all work.
 */
export function refusedWorkWarnings(top: Role, before: Role, now: number): readonly string[] {
  const repository = { checked: now, expires: Infinity, targets: top }
  const earlier = new Map([...rolesBelow(before)].map(({ name, metadata }) => [name, metadata.targets]))
  const lists = new Map([...rolesBelow(top)].map(({ name, metadata }) => [name, metadata.targets]))
  const isChanged = (role: string, name: string): boolean =>
    lists.get(role)?.get(name)?.sha256 !== earlier.get(role)?.get(name)?.sha256
  const [unruled, unsigned, ignored, missing] = [
    new Set<string>(),
    new Set<string>(),
    new Set<string>(),
    new Set<string>(),
  ]
  const isNewPolicy = isChanged(top.name, POLICY_NAME)
  for (const [role, targets] of lists) {
    for (const [name, target] of targets) {
      if ((role === top.name && name === POLICY_NAME) || !(isNewPolicy || isChanged(role, name))) continue
      if (isSealingTarget(target)) continue
      const { rules, keysCount } = rulesOf(repository, name, target)
      const counts = (signer: string): boolean =>
        isPem(signer) ? keysCount : lists.get(signer)?.get(name)?.sha256 === target.sha256
      if (rules.length === 0) unruled.add(name)
      for (const { signers, atLeast = signers.length } of rules) {
        if (signers.every(isPem)) ignored.add(name)
        if (signers.filter(counts).length >= atLeast) continue
        unsigned.add(name)
        for (const signer of signers.filter((each) => !counts(each)))
          missing.add(isPem(signer) ? 'a key, which cannot sign a command' : signer)
      }
    }
  }
  const warn = (names: ReadonlySet<string>, why: string): readonly string[] =>
    names.size === 0 ? [] : [`nodes refuse ${listNames([...names])} (${why})`]
  return [
    ...warn(unruled, 'NO_RULE: the policy has no rule with such a name'),
    ...warn(unsigned, `SIGNERS_MISSING: the policy asks for further signers: ${listNames([...missing])}`),
    ...(ignored.size === 0
      ? []
      : [
          `this signature does not let ${listNames([...ignored])} run, since the policy's rule names only keys; sign the image with such a key, or add the role to the rule`,
        ]),
  ]
}
