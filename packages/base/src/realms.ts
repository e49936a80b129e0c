// Jest runs a program in a realm of its own, while Node's modules stay in the main realm. Their errors and promises,
// and the results of `structuredClone` and `Response.json`, then fail `instanceof`. These checks work in every realm.

/** Names the built-in type of a value, such as `Date` or `Uint8Array`. */
export const tagOf = (value: unknown): string => Object.prototype.toString.call(value).slice('[object '.length, -1)

/** Like `instanceof Error`, for every realm. */
export const isError = (value: unknown): value is Error =>
  value instanceof Error || (typeof value === 'object' && ['Error', 'DOMException'].includes(tagOf(value)))

/** Like `instanceof Promise`, for every realm. */
export const isPromise = (value: unknown): value is Promise<unknown> =>
  value instanceof Promise || (typeof value === 'object' && tagOf(value) === 'Promise')

/** Whether `await` would wait for the value. This includes the promises of libraries, and the queries of an ORM. */
export const isThenable = (value: unknown): value is PromiseLike<unknown> =>
  typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function'

/**
 * Like `instanceof Uint8Array`, for every realm. A `Buffer` is a `Uint8Array`. An object that only inherits from one is
 * not: a message with the key `__proto__` can be such an object, and show different bytes to different readers.
 */
export const isBytes = (value: unknown): value is Uint8Array =>
  ArrayBuffer.isView(value) && (value instanceof Uint8Array || tagOf(value) === 'Uint8Array')

/** An object can inherit the tag. With a `length`, `new Uint8Array` would then read its fields as bytes. */
export const isArrayBuffer = (value: unknown): value is ArrayBuffer =>
  tagOf(value) === 'ArrayBuffer' && !('length' in (value as object))

/** The built-in classes that plain data consists of. */
export type PlainClass = 'Date' | 'Map' | 'Object' | 'Set'

/** The source text of a built-in class. No program can define a function with such a text. */
const BUILT_IN = /^function (Date|Map|Object|Set)\(\) \{\s+\[native code\]\s+\}$/
/** Remembers the answer for each prototype, because a large state has millions of objects. */
const classesByPrototype = new WeakMap<object, PlainClass | null>()

function classWith(prototype: object): PlainClass | null {
  // Under `node --frozen-intrinsics`, this property is a getter.
  const maker: unknown = Reflect.get(prototype, 'constructor')
  if (typeof maker !== 'function' || maker.prototype !== prototype) return null
  return (BUILT_IN.exec(Function.prototype.toString.call(maker))?.[1] ?? null) as PlainClass | null
}

/**
 * Returns the name of a value's built-in class, such as `Map`. It also recognizes values from another realm, such as a
 * `vm` context. Returns null for any other class, including a subclass of a built-in one.
 */
export function plainClassOf(value: object): PlainClass | null {
  const prototype = Object.getPrototypeOf(value) as object | null
  if (prototype === Object.prototype) return 'Object'
  if (prototype === null) return null
  let plainClass = classesByPrototype.get(prototype)
  if (plainClass === undefined) {
    plainClass = classWith(prototype)
    classesByPrototype.set(prototype, plainClass)
  }
  return plainClass
}
