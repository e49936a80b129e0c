// TLS options with which a database driver logs in by the identity's certificate, also after a renewal.

import { checkArgument, checkAwaited, isBytes, layersOf, OBJECT } from '@leastwise/base'
import { hiddenKey } from './hidden-key.ts'
import { allChecks, checkOfRequest } from './server-checks.ts'

interface CurrentCertificate {
  readonly cert: string
  readonly key: Buffer | ''
}

type Part = keyof CurrentCertificate

const ENUMERABLE_FIELD = { enumerable: true, configurable: true }

/** A clone of the options has a copy of the key's bytes. */
const isSamePem = (value: unknown, current: Buffer | string): boolean =>
  value === current || (isBytes(value) && typeof current !== 'string' && current.equals(value))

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
function rootsOf(options: object): PropertyDescriptorMap {
  const field = Object.getOwnPropertyDescriptor(options, 'ca')
  if (field?.get === undefined) return {}
  function get(this: object): unknown {
    const roots: unknown = Reflect.get(options, 'ca', this)
    const isUsedByNode = Boolean(roots)
    return isUsedByNode ? roots : []
  }
  return { ca: { ...field, get } }
}

/** Returns the fields of the application's options, with getters as getters, and with two safe defaults. */
function fieldsOf(options: object): PropertyDescriptorMap {
  const fieldWith = (value: unknown): PropertyDescriptor => ({ ...ENUMERABLE_FIELD, value, writable: true })
  // Node does not check the server of a resumed session. This field overrides the session that an agent has cached.
  // `maxCachedSessions` is not added, because some drivers refuse that name.
  const fields = { session: fieldWith(undefined), ...Object.getOwnPropertyDescriptors(options) }
  const check = Object.hasOwn(options, 'checkServerIdentity') ? checkOfRequest(options) : undefined
  // Node would accept the server if that check returns `false`.
  return check === undefined ? fields : { ...fields, checkServerIdentity: fieldWith(allChecks(check)) }
}

/**
 * Copies TLS options, and adds `cert` and `key` as getters. A database driver keeps one object of options, and reads it
 * for each connection, so it follows each renewal. The checks of the server stay those of Node. The names of the options
 * are not checked, because each driver has its own.
 *
 * Knex and Sequelize clone their options with lodash, which assigns each value to a new object of the same prototype.
 * The setters of that prototype give such a clone the getters too. Its `constructor` lets lodash merge it as plain data.
 *
 * @param current - Must not throw. A driver such as `pg` reads the getters in an event handler, so the process would
 *   end. Without a result, both are empty.
 */
export function withCurrentCertificate<Options extends object>(
  options: Options,
  current: () => { readonly cert?: unknown; readonly key?: unknown } | null,
): CurrentCertificate & Options {
  checkArgument('identity.tls', 'options', options, OBJECT)
  checkAwaited('identity.tls: options', options)
  checkRoots(options)
  const read = (part: Part): Buffer | string => {
    const pem = ((current()?.[part] ?? '') as Buffer | string).toString()
    // Node throws for an empty buffer, and takes an empty string for no key.
    return part === 'key' && pem !== '' ? hiddenKey(pem) : pem
  }
  const getterOf = (part: Part): PropertyDescriptor => ({ ...ENUMERABLE_FIELD, get: () => read(part) })
  const setterOf = (part: Part): PropertyDescriptor => ({
    set(this: object, value: unknown) {
      // A clone that gets the current value becomes live too. Any other value is the program's own, and stays fixed.
      const descriptor = isSamePem(value, read(part))
        ? { ...getterOf(part), ...setterOf(part) }
        : { ...ENUMERABLE_FIELD, value, writable: true }
      Object.defineProperty(this, part, descriptor)
    },
  })
  const prototype = Object.defineProperties(
    {},
    { constructor: { value: Object, writable: true }, cert: setterOf('cert'), key: setterOf('key') },
  )
  const properties = { ...fieldsOf(options), ...rootsOf(options), cert: getterOf('cert'), key: getterOf('key') }
  return Object.create(prototype, properties) as CurrentCertificate & Options
}
