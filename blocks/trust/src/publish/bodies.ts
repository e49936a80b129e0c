import { isObject, listIn, objectIn, textIn } from '../json/fields.ts'
import type { Json, JsonObject } from '../json/json.ts'
import { jsonOf } from '../json/json-of.ts'

/** A public key and its id, in the form in which metadata lists them. */
export interface ListedKey {
  readonly id: string
  readonly key: Json
}

/** The keys of a role, and how many of them must sign (`threshold`). */
export interface Keyholders {
  readonly keys: readonly ListedKey[]
  readonly threshold: number
}

/** A delegation to write: the role, the patterns of the names that it may sign, and its keys. */
export interface GivenRole {
  readonly role: string
  readonly paths: readonly string[]
  readonly terminating: boolean
  /** The keys of the role, or `null` to keep its current keys. */
  readonly holders: Keyholders | null
}

export type TopRole = 'root' | 'timestamp' | 'snapshot' | 'targets'

const SPECIFICATION = '1.0.31'

const withMembers = (body: JsonObject, members: object): JsonObject =>
  new Map([...body, ...(jsonOf(members) as JsonObject)])

/** Creates the signed part of a metadata file, still without its version and expiry time. */
export const emptyBody = (type: TopRole, members: object): JsonObject =>
  jsonOf({ _type: type, spec_version: SPECIFICATION, ...members }) as JsonObject

export const emptyTargets = (): JsonObject =>
  emptyBody('targets', { targets: {}, delegations: { keys: {}, roles: [] } })

/** Returns the body with a version and an expiry time, which is rounded down to whole seconds. */
export const stamped = (body: JsonObject, version: number, expires: number): JsonObject =>
  withMembers(body, { version, expires: new Date(expires).toISOString().replace(/\.\d+Z$/, 'Z') })

const listed = ({ keys, threshold }: Keyholders): object => ({ keyids: keys.map(({ id }) => id), threshold })

/** The keys that the roles still name, out of those before and those that came. */
function keysFor(roles: readonly Json[], before: JsonObject, keys: readonly ListedKey[]): JsonObject {
  const all = new Map([...before, ...keys.map(({ id, key }) => [id, key] as const)])
  const used = new Set(roles.flatMap((role) => (isObject(role) ? listIn(role, 'keyids') : [])))
  return new Map([...all].filter(([id]) => used.has(id)))
}

/** Returns a copy of the root in which `role` has these keys. */
export function withHolders(root: JsonObject, role: TopRole, holders: Keyholders): JsonObject {
  const roles = withMembers(objectIn(root, 'roles'), { [role]: listed(holders) })
  return withMembers(root, { roles, keys: keysFor([...roles.values()], objectIn(root, 'keys'), holders.keys) })
}

/** Returns a copy of a targets file in which these targets are added or replaced. The value `null` removes a target. */
export function withTargets(body: JsonObject, changes: Iterable<readonly [string, object | null]>): JsonObject {
  const targets = new Map(objectIn(body, 'targets'))
  for (const [name, target] of changes) {
    if (target === null) targets.delete(name)
    else targets.set(name, jsonOf(target))
  }
  return withMembers(body, { targets })
}

/** Returns a copy of a targets file in which the delegated role `name` has these keys. */
export function withDelegateHolders(body: JsonObject, name: string, holders: Keyholders): JsonObject {
  const delegations = objectIn(body, 'delegations')
  const roles = listIn(delegations, 'roles').map((role) =>
    isObject(role) && textIn(role, 'name') === name ? withMembers(role, listed(holders)) : role,
  )
  return withMembers(body, {
    delegations: { keys: keysFor(roles, objectIn(delegations, 'keys'), holders.keys), roles },
  })
}

/** Returns a copy of a targets file with this delegation. An existing delegation to the role keeps its position. */
export function withDelegation(body: JsonObject, given: GivenRole): JsonObject {
  const delegations = objectIn(body, 'delegations')
  const { role: name, paths, terminating, holders } = given
  const members = { name, paths, terminating, ...(holders === null ? {} : listed(holders)) }
  const before = listIn(delegations, 'roles')
  const isSame = (role: Json): role is JsonObject => isObject(role) && textIn(role, 'name') === name
  const roles = before.some(isSame)
    ? before.map((role) => (isSame(role) ? withMembers(role, members) : role))
    : [...before, jsonOf(members)]
  const keys = keysFor(roles, objectIn(delegations, 'keys'), holders?.keys ?? [])
  return withMembers(body, { delegations: { keys, roles } })
}
