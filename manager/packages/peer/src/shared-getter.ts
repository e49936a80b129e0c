/**
 * Returns a function that gives an object a getter. All objects share one accessor. With an accessor for each object,
 * V8 keeps each of them until a full garbage collection.
 */
export function createGetterDefiner<Name extends string>(
  name: Name,
): <Target extends object, Value>(
  target: Target,
  read: () => Value,
  enumerable: boolean,
) => Target & Readonly<Record<Name, Value>> {
  const reader = Symbol(name)
  function get(this: { readonly [reader]: () => unknown }): unknown {
    return this[reader]()
  }
  return (target, read, enumerable) => {
    Object.defineProperty(target, reader, { value: read })
    return Object.defineProperty(target, name, { get, enumerable, configurable: true }) as never
  }
}
