// TLS options with which a database driver logs in by the identity's certificate, also after a renewal.

import { isDeepStrictEqual } from 'node:util'
import { checkArgument, checkAwaited, isBytes, layersOf, OBJECT } from '@leastwise/base'
import { hiddenKey } from '../options/hidden-key.ts'
import { allChecks, checkOfRequest } from '../options/server-checks.ts'
import { createFollowingContexts, isFollowingContext } from './following-context.ts'

interface CurrentCertificate {
  readonly cert: string
  readonly key: Buffer | ''
}

/** Adds the current certificate to TLS options. */
export type WithCurrentCertificate = <Options extends object>(options: Options) => CurrentCertificate & Options

type Getter = (this: object) => unknown

const ENUMERABLE_FIELD = { enumerable: true, configurable: true }

const fieldWith = (value: unknown): PropertyDescriptor => ({ ...ENUMERABLE_FIELD, value, writable: true })

/** A clone of the options has a copy of each value, such as the key's bytes. */
function isCopyOf(value: unknown, current: unknown): boolean {
  if (isBytes(value) && isBytes(current)) return Buffer.compare(value, current) === 0
  return isFollowingContext(value) || isDeepStrictEqual(value, current)
}

/** A field that is assigned the current value follows `get`. Any other value is the program's own, and stays fixed. */
function setterOf(name: string, get: Getter, original: object): (this: object, value: unknown) => void {
  return function set(this: object, value: unknown): void {
    const isCurrent = isCopyOf(value, get.call(original))
    Object.defineProperty(this, name, isCurrent ? { ...ENUMERABLE_FIELD, get, set } : fieldWith(value))
  }
}

/** Node trusts the public CAs unless an own, enumerable `ca` has a value. Only a program that omits `ca` means that. */
function checkRoots(options: { readonly ca?: unknown }): void {
  const isPresent = options.ca !== undefined || layersOf(options).some((layer) => Object.hasOwn(layer, 'ca'))
  const isUsedByNode = Object.keys(options).includes('ca') && Boolean(options.ca)
  if (isPresent && !isUsedByNode)
    throw new TypeError(
      "identity.tls: ca is empty or inherited; pass the server's root in a plain object, or omit ca to trust the public CAs",
    )
}

/** A getter `ca` may be empty later, as during a rewrite of its file. With an empty list, Node then trusts nobody. */
function rootsOf(options: object): { readonly ca?: Getter } {
  const field = Object.getOwnPropertyDescriptor(options, 'ca')
  if (field?.get === undefined) return {}
  function get(this: object): unknown {
    const roots: unknown = Reflect.get(options, 'ca', this)
    const isUsedByNode = Boolean(roots)
    return isUsedByNode ? roots : []
  }
  return { ca: get }
}

/** Our own context is in options that came from an earlier call. It is replaced, so that it gets the new settings. */
function hasOwnContext({ secureContext }: { readonly secureContext?: unknown }): boolean {
  return Boolean(secureContext) && !isFollowingContext(secureContext)
}

/** Returns the fields of the application's options, with getters as getters, and with two safe defaults. */
function fieldsOf(options: object): PropertyDescriptorMap {
  // Node does not check the server of a resumed session. This field overrides the session that an agent has cached.
  // `maxCachedSessions` is not added, because some drivers refuse that name.
  const fields = { session: fieldWith(undefined), ...Object.getOwnPropertyDescriptors(options) }
  const check = Object.hasOwn(options, 'checkServerIdentity') ? checkOfRequest(options) : undefined
  // Node would accept the server if that check returns `false`.
  return check === undefined ? fields : { ...fields, checkServerIdentity: fieldWith(allChecks(check)) }
}

/**
 * Copies options, and adds getters to them.
 *
 * Knex and Sequelize clone their options with lodash, which assigns each value to a new object of the same prototype.
 * The setters of that prototype give such a clone the getters too. Its `constructor` lets lodash merge it as plain data.
 */
function withGetters(options: object, getters: Readonly<Record<string, Getter>>): object {
  const prototype = Object.defineProperty({}, 'constructor', { value: Object, writable: true })
  const result = Object.create(prototype) as object
  const fields = fieldsOf(options)
  for (const [name, get] of Object.entries(getters)) {
    const set = setterOf(name, get, result)
    fields[name] = { ...ENUMERABLE_FIELD, get, set }
    Object.defineProperty(prototype, name, { set })
  }
  return Object.defineProperties(result, fields)
}

/**
 * Returns the function behind `identity.tls`. It copies TLS options, and adds `cert` and `key` as getters, for a driver
 * that reads them for each connection. For a driver that copies them, it adds a `secureContext`. The checks of the server
 * stay those of Node. The names of the options are not checked, because each driver has its own.
 *
 * @param current - Must not throw. A driver such as `pg` reads the getters in an event handler, so the process would
 *   end. Without a result, both are empty.
 */
export function followCertificate(
  current: () => { readonly cert?: unknown; readonly key?: unknown } | null,
): WithCurrentCertificate {
  const readPem = (part: 'cert' | 'key'): string => ((current()?.[part] ?? '') as Buffer | string).toString()
  const cert = (): string => readPem('cert')
  const key = (): Buffer | '' => {
    const pem = readPem('key')
    // Node throws for an empty buffer, and takes an empty string for no key.
    return pem === '' ? '' : hiddenKey(pem)
  }
  const contextFor = createFollowingContexts()
  function secureContext(this: object): unknown {
    return contextFor(this)
  }
  return <Options extends object>(options: Options) => {
    checkArgument('identity.tls', 'options', options, OBJECT)
    checkAwaited('identity.tls: options', options)
    checkRoots(options)
    // A context without `ca` would trust the public CAs, in place of roots that the driver loads from a file.
    const needsContext = Object.hasOwn(options, 'ca') && !hasOwnContext(options)
    const getters = { ...rootsOf(options), cert, key, ...(needsContext ? { secureContext } : {}) }
    return withGetters(options, getters) as CurrentCertificate & Options
  }
}
