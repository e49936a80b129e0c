import { statementOf } from '../admit/signed-work.ts'
import type { Statement } from '../admit/statement.ts'
import type { Target, Targets } from '../metadata.ts'
import { findSecret, findZone, isSealingTarget, listZones } from '../sealed/sealed-targets.ts'
import { type Role, rolesBelow } from '../verify/repository.ts'
import { listNames } from './warnings.ts'

function readStatementOf(target: Target | undefined): Statement | null {
  const statement = target === undefined ? null : statementOf(target)
  return statement === 'malformed' ? null : statement
}

const secretNamesOf = (files: NonNullable<Statement['exact']>['secrets'] = {}): readonly string[] =>
  Object.values(files).map((one) => (typeof one === 'string' ? one : one.name))

function listChangedFields(one: Statement, other: Statement): readonly string[] {
  const fieldsOf = ({ exact, signed: _, ...rest }: Statement): Readonly<Record<string, unknown>> => ({
    ...rest,
    ...exact,
  })
  const [after, before] = [fieldsOf(one), fieldsOf(other)]
  return Object.keys({ ...before, ...after }).filter(
    (name) => JSON.stringify(after[name]) !== JSON.stringify(before[name]),
  )
}

function* zoneWarnings(
  name: string,
  { zone, exact }: Statement,
  top: Targets,
  isZoneInUse: boolean,
): Generator<string> {
  if (zone !== undefined && findZone(top, zone) === null) {
    // Only sealed secrets need a zone key. So any other zone is unusual only at its first use beside such a key.
    if (exact?.sealed !== undefined || (!isZoneInUse && listZones(top).length > 0))
      yield `${name} is signed for the zone ${zone}, which has no key, and nodes of other zones refuse it; check the spelling`
    return
  }
  for (const secret of secretNamesOf(exact?.sealed))
    if (findSecret(top, zone ?? '', secret) === null)
      yield `${name} needs ${secret}, which is not the name of a sealed secret of the zone ${zone ?? ''}; check the name, or call publisher.seal()`
  for (const { zone: sealedIn, secrets } of listZones(top).filter((each) => (zone ?? each.zone) === each.zone))
    for (const secret of secretNamesOf(exact?.secrets).filter((one) => secrets.includes(one.toLowerCase())))
      yield `${name} is signed with a plain value of ${secret}, which is sealed in the zone ${sealedIn}; for that zone, sign it with the field sealed`
}

/** Returns warnings for newly signed work: an unknown zone or secret, or another signature that it replaces. */
export function* changedWorkWarnings(top: Role, before: Role): Generator<string> {
  const earlier = new Map([...rolesBelow(before)].map(({ name, metadata }) => [name, metadata.targets]))
  const isZoneInUse = (zone: string | undefined): boolean =>
    [...earlier.values()].some((targets) => [...targets.values()].some((one) => readStatementOf(one)?.zone === zone))
  for (const { name: role, metadata } of rolesBelow(top)) {
    if (metadata.targets === earlier.get(role)) continue
    for (const [name, target] of metadata.targets) {
      const [statement, former] = [readStatementOf(target), readStatementOf(earlier.get(role)?.get(name))]
      if (statement === null) continue
      const changed = former === null ? [] : listChangedFields(statement, former)
      if (changed.length === 0 && statement.signed === former?.signed) continue
      yield* zoneWarnings(name, statement, top.metadata, statement.zone === undefined || isZoneInUse(statement.zone))
      // Another tag of an image is the usual way to deploy it, and a new digest has a warning of its own.
      if (changed.some((field) => field !== 'image'))
        yield `this replaces a signature of ${name} that differs in: ${changed.join(', ')}; tasks that match only the former one get no new values, and do not start again`
    }
  }
}

/** Yields a warning if another role has signed revoked work too, or if that work has another name. */
export function* revokedWorkWarnings(top: Role, before: Role): Generator<string> {
  const present = new Map([...rolesBelow(top)].map(({ name, metadata }) => [name, metadata.targets]))
  const all = [...rolesBelow(before)].flatMap(({ name: role, metadata }) =>
    [...metadata.targets].map(([name, { sha256 }]) => ({ role, name, sha256, kept: present.get(role)?.get(name) })),
  )
  const revoked = new Set(all.flatMap(({ sha256, kept }) => (kept === undefined ? sha256 : [])))
  const others = all
    .filter(({ kept }) => kept !== undefined && revoked.has(kept.sha256) && !isSealingTarget(kept))
    .map(({ role, name }) => `${name} (role ${role})`)
  if (others.length > 0) yield `the revoked work is still signed as: ${listNames(others)}`
}
