// Puts a sweep between an entry and the SDK: at each call, at each method of a result, and at each callback.
import { type Callable, hasCalls, isCallable, isObject, port, replaceIn } from './values.ts'

export interface Call {
  /** Such as `openCa`, `openCa.sign`, or `allowRoles()` for a returned function. A callback has the name of its place. */
  readonly name: string
  readonly kind: 'call' | 'property' | 'callback'
  /** The call that has returned this method, or that was given this callback. */
  readonly parent: Call | undefined
}

/** Makes the call through `proceed`, and returns what the caller gets. */
export type Around = (call: Call, given: unknown[], proceed: (given: unknown[]) => unknown) => unknown

/** Each function of the SDK that an entry has called, with its name and its code. */
export const called = new Set<unknown>()

/** Each method that a result has offered, by its name. */
export const methods = new Map<string, string>()

/** Two openings, such as `createLog` and `openLog`, return different functions with the same code. */
const codeOf = (name: string, method: Callable): string => `${name.split('.').at(-1)} ${String(method)}`

const originals = new WeakMap<object, unknown>()

/** Returns the SDK's own object, for a call that no sweep is to see. */
export const raw = <Value>(value: Value): Value => (originals.get(value as object) ?? value) as Value

/** Maps a result now, or when its promise is fulfilled. */
export const whenDone = (result: unknown, map: (value: unknown) => unknown): unknown =>
  result instanceof Promise ? result.then(map) : map(result)

/** Returns the function that wraps a module, a block or a function for one run. */
export function watcher(around: Around): <Value extends object>(value: Value, name?: string) => Value {
  const callbacks = new WeakMap<Callable, Callable>()

  function toSdk(value: unknown, name: string, parent: Call): unknown {
    if (!isCallable(value) || originals.has(value)) return raw(value)
    const apply = (_: unknown, self: unknown, given: unknown[]) =>
      around({ name, kind: 'callback', parent }, given, (passed) => Reflect.apply(value, self, passed))
    // `off` must get the same listener as `on`.
    if (!callbacks.has(value)) callbacks.set(value, new Proxy<Callable>(value, { apply }))
    return callbacks.get(value)
  }

  const toHost = (result: unknown, call: Call): unknown =>
    whenDone(result, (done) =>
      replaceIn(done, call.name, (value, path) =>
        hasCalls(value) && !originals.has(value) ? watch(value, isCallable(value) ? `${path}()` : path, call) : value,
      ),
    )

  function invoke(call: Call, target: Callable, given: unknown[], proceed: (given: unknown[]) => unknown): unknown {
    called.add(target).add(call.name).add(codeOf(call.name, target))
    const passed = given.map((one, at) => replaceIn(one, `${call.name} ${at}`, (v, path) => toSdk(v, path, call)))
    return toHost(around(call, passed, proceed), call)
  }

  function watchFunction(target: Callable, name: string, parent?: Call, self?: object): object {
    const call = (): Call => ({ name, kind: 'call', parent })
    return new Proxy(target, {
      apply: (_, __, given: unknown[]) => invoke(call(), target, given, (all) => Reflect.apply(target, self, all)),
      construct: (_, given: unknown[]) =>
        invoke(call(), target, given, (all) => Reflect.construct(target, all)) as object,
    })
  }

  function watchObject(target: object, prefix: string, parent?: Call): object {
    for (const [key, { value }] of Object.entries(Object.getOwnPropertyDescriptors(target)))
      if (isCallable(value) && key !== 'close') methods.set(`${prefix}.${key}`, codeOf(key, value))
    const fields = new Map<unknown, unknown>()
    const get = (_: unknown, key: string | symbol): unknown => {
      const value: unknown = Reflect.get(target, key)
      const name = [prefix, typeof key === 'string' ? key : key.description].filter(Boolean).join('.')
      if (key === 'constructor' || value === undefined) return value
      if (hasCalls(value)) return watch(value, name, parent, target)
      const call: Call = { name, kind: 'property', parent }
      const read = () =>
        toHost(
          around(call, [], () => value),
          call,
        )
      // A getter can return a new copy each time, and a field cannot.
      if (!isObject(value) || Object.getOwnPropertyDescriptor(target, key)?.value !== value) return read()
      if (!fields.has(value)) fields.set(value, read())
      return fields.get(value)
    }
    // The proxy of a frozen object could not return other values, so this one stands on an empty object.
    return new Proxy(Object.create(target) as object, {
      get,
      set: (_, key, value) => Reflect.set(target, key, value),
      ownKeys: () => Reflect.ownKeys(target),
      getOwnPropertyDescriptor: (_, key) => {
        const found = Object.getOwnPropertyDescriptor(target, key)
        return found && { ...found, configurable: true }
      },
    })
  }

  function watch<Value extends object>(value: Value, name = '', parent?: Call, self?: object): Value {
    const proxy = isCallable(value) ? watchFunction(value, name, parent, self) : watchObject(port(value), name, parent)
    originals.set(proxy, value)
    return proxy as Value
  }

  return watch
}
