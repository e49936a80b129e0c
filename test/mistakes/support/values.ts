// How the sweeps tell data, which a host may change, from ports and opened blocks, which it only calls.
import { KeyObject } from 'node:crypto'
import { Agent } from 'node:http'
import { Server } from 'node:net'
import { Stream } from 'node:stream'
import { type Authority, compiledOf } from '../../../packages/identity/src/issuing/authority.ts'

export type Callable = (...given: unknown[]) => unknown

export const isCallable = (value: unknown): value is Callable => typeof value === 'function'
export const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

const isPlain = (value: object): boolean =>
  [null, Object.prototype].includes(Object.getPrototypeOf(value) as object | null)
const isCollection = (value: object): boolean => [Array, Map, Set, Uint8Array].some((kind) => value instanceof kind)

function isAuthority(value: object): boolean {
  try {
    return 'signer' in value && isObject(compiledOf(value as Authority))
  } catch {
    return false
  }
}

/** A parsed certificate, request or trust bundle is read-only, as is an authority. Calls know them by their identity. */
export const isParsed = (value: object): boolean =>
  'pem' in value ? 'der' in value || 'roots' in value : isAuthority(value)

const methodsOf = (value: object): (string | symbol)[] =>
  Reflect.ownKeys(value).filter((key) => isCallable(Object.getOwnPropertyDescriptor(value, key)?.value))

const PORT_METHOD = /^(append|bytes|close|issue|load|post|read|seal|sha256|sign|sleep|verify|wrap)$/
const ports = new WeakSet<object>()

/** Marks a port or a block that the sweeps would take for options. They pass it on unchanged. */
export function port<Port extends object>(value: Port): Port {
  ports.add(value)
  return value
}

export const isData = (value: unknown): value is object =>
  isObject(value) &&
  !ports.has(value) &&
  (isCollection(value) ||
    (isPlain(value) && !isParsed(value) && !methodsOf(value).some((key) => PORT_METHOD.test(String(key)))))

const OF_THE_RUNTIME = [Error, Date, Promise, URL, ArrayBuffer, KeyObject, Stream, Server, Agent, AbortSignal]

/** Whether a result has calls of its own. */
export function hasCalls(value: unknown): value is object {
  if (!isObject(value)) return isCallable(value)
  if (isCollection(value) || isParsed(value) || OF_THE_RUNTIME.some((kind) => value instanceof kind)) return false
  if (ArrayBuffer.isView(value)) return false
  if (/Request|Response|Headers|CryptoKey|Stream/.test(Object.prototype.toString.call(value))) return false
  return !isPlain(value) || methodsOf(value).length > 0
}

export function fieldsOf(value: object): [string, unknown][] {
  if (value instanceof Uint8Array) return []
  return Object.entries(value instanceof Map || value instanceof Set ? [...value.values()] : value)
}

/** Copies one level of data. The items of a list share the path of the list. */
export function mapData(value: object, path: string, map: (field: unknown, path: string) => unknown): object {
  if (value instanceof Uint8Array) return Buffer.isBuffer(value) ? Buffer.from(value) : value.slice()
  if (Array.isArray(value)) return value.map((item) => map(item, path))
  if (value instanceof Set) return new Set([...value].map((item) => map(item, path)))
  if (value instanceof Map) return new Map([...value].map(([key, item]) => [key, map(item, path)]))
  const copy = {}
  for (const key of Reflect.ownKeys(value)) {
    const field: unknown = Reflect.get(value, key)
    const enumerable = Object.prototype.propertyIsEnumerable.call(value, key)
    const mapped = typeof key === 'string' ? map(field, `${path}.${key}`) : field
    Object.defineProperty(copy, key, { value: mapped, enumerable, writable: true, configurable: true })
  }
  return copy
}

/** Replaces values at any depth, and copies only the data that holds them. */
export function replaceIn(value: unknown, path: string, replace: (value: unknown, path: string) => unknown): unknown {
  const replaced = replace(value, path)
  if (!Object.is(replaced, value) || !isData(value) || value instanceof Uint8Array) return replaced
  const changes: boolean[] = []
  const copy = mapData(value, path, (field, at) => {
    const next = replaceIn(field, at, replace)
    changes.push(!Object.is(next, field))
    return next
  })
  return changes.includes(true) ? copy : value
}
