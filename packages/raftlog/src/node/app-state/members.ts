// Lists, compares and restores the direct members of an object, an array, a map or a set.
//
// `keep-command.ts` uses this to notice a change of a command, and to undo the writes of `decide`.

import { equalBytes, isArrayBuffer, isBytes, layersOf, plainClassOf } from '@leastwise/base'

const isSet = (value: object): value is Set<unknown> => plainClassOf(value) === 'Set'
const isMap = (value: object): value is Map<unknown, unknown> => plainClassOf(value) === 'Map'

/** Lists the direct members of an object. For fields and for a map, keys and values alternate. */
export function membersOf(value: object): readonly unknown[] {
  if (Array.isArray(value) || isSet(value)) return [...(value as Iterable<unknown>)]
  if (plainClassOf(value) === 'Date') return [Number(value)]
  const members: unknown[] = []
  if (isMap(value)) {
    for (const [key, item] of value) members.push(key, item)
    return members
  }
  // The layers are the object itself, and the objects from which it inherits fields.
  for (const layer of layersOf(value))
    for (const key of Reflect.ownKeys(layer))
      try {
        members.push(key, Reflect.get(value, key))
      } catch (error) {
        // A getter may throw. Its error then stands for its value.
        members.push(key, error)
      }
  return members
}

/** Gives an object its earlier members, as far as it accepts them. A date is left as it is. */
export function restoreMembers(source: object, members: readonly unknown[]): void {
  if (isSet(source)) {
    source.clear()
    for (const member of members) source.add(member)
  } else if (isMap(source)) {
    source.clear()
    for (let at = 0; at < members.length; at += 2) source.set(members[at], members[at + 1])
  } else if (Array.isArray(source)) {
    Reflect.set(source, 'length', members.length)
    for (const [at, member] of members.entries()) Reflect.set(source, at, member)
  } else if (plainClassOf(source) !== 'Date') restoreFields(source, members)
}

function restoreFields(source: object, keysAndValues: readonly unknown[]): void {
  const keys = new Set(keysAndValues.filter((_, at) => at % 2 === 0))
  for (const key of Reflect.ownKeys(source)) if (!keys.has(key)) Reflect.deleteProperty(source, key)
  for (let at = 0; at < keysAndValues.length; at += 2) {
    const key = keysAndValues[at] as PropertyKey
    const isInherited = key in source && !Object.hasOwn(source, key)
    if (!isInherited) Reflect.set(source, key, keysAndValues[at + 1])
  }
}

function isDateOrInstance(value: object): boolean {
  const plainClass = plainClassOf(value)
  return plainClass === null || plainClass === 'Date'
}

/**
 * Compares by content, down to `depth` levels. What is not compared counts as alike: the deeper levels, and a date or
 * an instance of a class in `one`, which matches any object.
 */
export function isAlike(
  one: unknown,
  other: unknown,
  depth = 8,
  seen: Map<unknown, [unknown, number]> = new Map<unknown, [unknown, number]>(),
): boolean {
  if (Object.is(one, other) || depth === 0) return true
  if (Object(one) !== one || Object(other) !== other) return false
  if (isArrayBuffer(one)) return isArrayBuffer(other) && equalBytes(new Uint8Array(one), new Uint8Array(other))
  if (isBytes(one)) return isBytes(other) && equalBytes(one, other)
  if (!Array.isArray(one) && isDateOrInstance(one as object)) return true
  // With cycles, very many paths lead to the same pair.
  // So `seen` has the last partner of each object, and the depth to which that pair is compared.
  const [partner, comparedDepth = 0] = seen.get(one) ?? []
  if (partner === other && comparedDepth >= depth) return true
  seen.set(one, [other, depth])
  const left = membersOf(one as object)
  const right = membersOf(other as object)
  return left.length === right.length && left.every((member, at) => isAlike(member, right[at], depth - 1, seen))
}

/** Whether an object still has the members that {@link membersOf} has listed earlier. */
export function hasMembers(source: object, before: readonly unknown[]): boolean {
  const members = membersOf(source)
  let secondReading: readonly unknown[] | undefined
  const isSame = (member: unknown, at: number): boolean => {
    if (Object.is(member, before[at])) return true
    // A getter may return a new object at each read. A second reading tells that from a real change.
    secondReading ??= membersOf(source)
    const isNewAtEachRead = !Object.is(member, secondReading[at])
    // Such objects are compared by content. If even that differs between two reads, a change cannot be detected, and
    // the member counts as the same.
    return isNewAtEachRead && (isAlike(member, before[at]) || !isAlike(member, secondReading[at]))
  }
  return members.length === before.length && members.every(isSame)
}
