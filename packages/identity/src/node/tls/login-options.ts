// TLS options with which a database driver logs in by the identity's certificate, also after a renewal.

type Part = 'cert' | 'key'

/**
 * Copies TLS options, and adds `cert` and `key` as getters. A database driver keeps one object of options, and reads it
 * for each connection, so it follows each renewal. The checks of the server stay those of Node, which
 * skips them for a resumed session. No option against that is added, because some libraries refuse unknown names.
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
): Options & Readonly<Record<Part, string>> {
  const enumerableField = { enumerable: true, configurable: true }
  const read = (part: Part): unknown => current()?.[part] ?? ''
  const getterOf = (part: Part): PropertyDescriptor => ({ ...enumerableField, get: () => read(part) })
  const setterOf = (part: Part): PropertyDescriptor => ({
    set(this: object, value: unknown) {
      // A clone that gets the current value becomes live too. Any other value is the program's own, and stays fixed.
      const descriptor =
        value === read(part) ? { ...getterOf(part), ...setterOf(part) } : { ...enumerableField, value, writable: true }
      Object.defineProperty(this, part, descriptor)
    },
  })
  const prototype = Object.defineProperties(
    {},
    { constructor: { value: Object, writable: true }, cert: setterOf('cert'), key: setterOf('key') },
  )
  const properties = { ...Object.getOwnPropertyDescriptors(options), cert: getterOf('cert'), key: getterOf('key') }
  return Object.create(prototype, properties) as Options & Record<Part, string>
}
