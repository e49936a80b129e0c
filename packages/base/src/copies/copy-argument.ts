// An application may change its objects as soon as a call has returned its promise. So a call copies what it reads
// later, and what it returns of its own state. Nothing is frozen, and nothing is refused: the call checks the copy.
//
// `structuredClone` does not serve here. It refuses functions, and it copies the whole pool behind a small `Buffer`,
// with other keys that no wipe would reach.

import { isBytes, isThenable, plainClassOf, tagOf } from '../realms.ts'

type Fields = Record<PropertyKey, unknown>
type Copier = (value: unknown) => unknown

/** Copies bytes into memory of their own. A `Buffer` stays a `Buffer`. Any other value is returned as it is. */
export const copyBytes = <Value>(value: Value): Value =>
  isBytes(value) ? (Uint8Array.prototype.slice.call(value) as Value) : value

/** The object and its prototypes, without `Object.prototype`. */
export function layersOf(value: object): readonly object[] {
  const parent = Object.getPrototypeOf(value) as object | null
  return parent === null || plainClassOf(value) === 'Object' ? [value] : [value, ...layersOf(parent)]
}

/** Whether the object is a port or an instance of a class. Its state may be hidden, so it has no true copy. */
const hasMethods = (value: object): boolean =>
  layersOf(value).some((layer) =>
    Reflect.ownKeys(layer).some((key) => typeof Object.getOwnPropertyDescriptor(layer, key)?.value === 'function'),
  )

/** A method that is called on the copy gets the original as `this`. Other functions keep their identity. */
function withOwner(member: unknown, source: object, copy: object): unknown {
  if (typeof member !== 'function' || !/\b(this|super|native code)\b/.test(Function.prototype.toString.call(member)))
    return member
  return new Proxy(member, {
    apply: (method, self, given): unknown => Reflect.apply(method, self === copy ? source : self, given),
  })
}

/** @param isLive - Whether a getter of the copy calls the getter of the source. Otherwise it is read once. */
function copyFields(
  source: Fields,
  copy: Fields,
  copyOf: Copier,
  shared: readonly PropertyKey[],
  isLive: boolean,
): void {
  const layers = layersOf(source)
  // Inherited fields stay inherited, so `Object.keys` and a spread see the same in both objects.
  const inherited = layers.length > 1 ? (Object.create(layers[1] ?? null) as Fields) : copy
  if (inherited !== copy) Object.setPrototypeOf(copy, inherited)
  for (const layer of layers)
    for (const key of Reflect.ownKeys(layer)) {
      const target = layer === source ? copy : inherited
      if (layer !== source && (key === 'constructor' || Object.hasOwn(target, key))) continue
      const field = Object.getOwnPropertyDescriptor(layer, key) ?? {}
      const enumerable = field.enumerable === true
      const isShared = shared.includes(key)
      if (!('value' in field) && (isLive || isShared || key === 'now')) {
        Object.defineProperty(target, key, { get: () => source[key], enumerable, configurable: true })
        continue
      }
      const value = isShared ? source[key] : withOwner(copyOf(source[key]), source, copy)
      // An assignment is faster, but it would call an inherited setter, such as that of `__proto__`.
      if (enumerable && !(key in target)) target[key] = value
      else Object.defineProperty(target, key, { value, enumerable, writable: true, configurable: true })
    }
}

/** Returns a copy that still lacks its members, or the value itself if it is not data. */
function startCopy(value: object, isArgument: boolean): object {
  if (Array.isArray(value)) return (value as unknown[]).slice()
  if (isBytes(value)) return copyBytes(value)
  const type = plainClassOf(value)
  const tag = type === 'Object' && !(Symbol.toStringTag in value) ? type : tagOf(value)
  if (type === 'Date') return new Date(value as Date)
  if (type === 'Map') return new Map()
  if (type === 'Set') return new Set()
  if (tag === 'ArrayBuffer') return (value as ArrayBuffer).slice(0)
  if (tag !== 'Object' || (!isArgument && hasMethods(value)) || isThenable(value)) return value
  return Object.create(Object.getPrototypeOf(value) as object | null) as object
}

/**
 * @param copies - Gets the copy of each object.
 * @param substitutes - Objects that are not copied, each with the object that takes its place.
 */
export function copyAll<Value>(
  root: Value,
  shared?: readonly PropertyKey[],
  isLive = false,
  copies: Map<object, object> = new Map<object, object>(),
  substitutes?: ReadonlyMap<object, object>,
): Value {
  if (typeof root !== 'object' || root === null) return root
  const copyOf: Copier = (value) => {
    if (typeof value !== 'object' || value === null) return value
    if (substitutes?.has(value) === true) return substitutes.get(value)
    if (!copies.has(value)) copies.set(value, startCopy(value, value === root && shared !== undefined))
    return copies.get(value)
  }
  const result = copyOf(root) as Value
  // The loop also visits the entries that it adds, so no depth overflows the stack.
  for (const [source, copy] of copies) {
    if (copy === source || isBytes(copy)) continue
    if (Array.isArray(copy))
      for (const key of Object.keys(source)) (copy as unknown as Fields)[key] = copyOf((source as Fields)[key])
    else if (copy instanceof Map) for (const [key, item] of source as typeof copy) copy.set(copyOf(key), copyOf(item))
    else if (copy instanceof Set) for (const item of source as typeof copy) copy.add(copyOf(item))
    else if (plainClassOf(copy) === 'Object' || tagOf(copy) === 'Object')
      copyFields(source as Fields, copy as Fields, copyOf, source === root ? (shared ?? []) : [], isLive)
  }
  return result
}

/**
 * Copies data at every depth: objects, arrays, bytes, dates, maps and sets. Inherited fields and symbols are copied,
 * and a getter is read once. An object with a method, such as a store, a signer or a `Secret`, is not copied.
 */
export const copyData = <Value>(value: Value): Value => copyAll(value)

/**
 * Like {@link copyData}, for options or a request: the object itself is copied even if it has methods or a class.
 *
 * @param shared - The fields whose values are not copied, and whose getters stay live. A getter `now` always does.
 *   Name large states, and objects that are known by their identity.
 */
export const copyArgument = <Value>(value: Value, shared: readonly PropertyKey[] = []): Value => copyAll(value, shared)

/**
 * Like {@link copyArgument}, for an argument with keys. `wipe` overwrites all copied bytes, and none of the
 * application's.
 *
 * @param copies - Gets the copy of each object.
 */
export function copyWithKeys<Value>(
  value: Value,
  copies: Map<object, object> = new Map<object, object>(),
): readonly [copy: Value, wipe: () => void] {
  const wipe = (): void => {
    for (const copy of copies.values()) if (isBytes(copy)) copy.fill(0)
  }
  return [copyAll(value, [], false, copies), wipe]
}

/** Like {@link copyArgument}, for what stays open. Each getter stays live, because it may supply a renewed credential. */
export const copySettings = <Value>(value: Value, shared: readonly PropertyKey[] = []): Value =>
  copyAll(value, shared, true)
