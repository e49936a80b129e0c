import {
  type AnyOperation,
  hasExpectedType,
  hasFieldsInQuery,
  isSafeToEcho,
  listOperationFields,
  OPERATIONS_OF_RELEASE_0_2,
  type OperatorCall,
  warnOnce,
} from '@leastwise/contract'

/** Shorter names, such as `id`, are a part of many unrelated names. */
const MIN_COMPARED_NAME_LENGTH = 3

/** Whether one name contains the other, as `zones` and `zone` or `ttl` and `ttlMs` do. */
function areSimilar(first: string, second: string): boolean {
  const [short = '', long = ''] = [first, second]
    .map((name) => name.toLowerCase().replaceAll(/[-_]/g, ''))
    .sort((a, b) => a.length - b.length)
  return short.length >= MIN_COMPARED_NAME_LENGTH && long.includes(short)
}

/** Whether ignoring an unknown field could make the operation do more than its caller wants. */
function mayBeMeantAsLimit(operation: AnyOperation, unknown: string, given: ReadonlyMap<string, unknown>): boolean {
  if (operation.form !== 'call') return false
  const unset = listOperationFields(operation).filter(([name, { wire = name }]) => !given.has(wire))
  return (
    areSimilar(unknown, 'dryRun') ||
    unset.some(
      ([name, { wire = name, unlimited }]) => unlimited ?? (areSimilar(unknown, name) || areSimilar(unknown, wire)),
    )
  )
}

/**
 * Adapts a call that the manager has refused because of its fields. A field with the name that the operation's method
 * uses gets the name of the request. Other unknown fields are left out, with a warning.
 *
 * @returns null if the call needs no change, if it lacks a required field, or if an unknown field may be meant as a limit.
 */
export function adaptCall({ path, query = {}, body = {} }: OperatorCall): OperatorCall | null {
  const operation = OPERATIONS_OF_RELEASE_0_2.find((one) => one.path === path)
  if (operation === undefined) return null
  if (body instanceof Uint8Array && !hasFieldsInQuery(operation)) return null
  const inBody = hasExpectedType(body, 'an object') ? body : {}
  const isInQuery = hasFieldsInQuery(operation)
  const [own, misplaced] = isInQuery ? [query, inBody] : [inBody, query]
  const rest = new Map<string, unknown>(Object.entries(own).filter(([, value]) => value !== undefined))
  const kept = new Map<string, unknown>()
  let isChanged = false
  for (const [name, { kind, wire = name }] of listOperationFields(operation)) {
    const from = rest.has(wire) ? wire : name
    if (kind === 'bytes' || !rest.has(from)) continue
    const value = rest.get(from)
    const isFalse = kind === 'boolean' && (value === 0 || value === '')
    isChanged ||= isFalse || from !== wire
    kept.set(wire, isFalse ? false : value)
    rest.delete(from)
  }
  if (
    listOperationFields(operation).some(
      ([name, { kind, optional, wire = name }]) => kind !== 'bytes' && !optional && !kept.has(wire),
    )
  )
    return null
  const unknown = [...rest.keys(), ...Object.keys(misplaced)]
  if (unknown.some((name) => mayBeMeantAsLimit(operation, name, kept))) return null
  if (unknown.length === 0 && !isChanged) return null
  if (unknown.length > 0) {
    const names = unknown.map((name) => (isSafeToEcho(name) ? name : 'another name'))
    warnOnce('LEASTWISE_IGNORED', `callManager ignores fields that ${path} does not have: ${names.join(', ')}.`)
  }
  const fields = Object.fromEntries(kept)
  if (!isInQuery) return { path, body: fields }
  return { path, query: fields as Record<string, string>, body: body instanceof Uint8Array ? body : {} }
}
