// Reads the exports of `leastwise` and of its entry points with TypeDoc. Fails on a broken `{@link}`, and on a type that
// an export uses although it is not exported.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Application, makeRecursiveVisitor, ReflectionKind } from 'typedoc'
import { ROLES } from '../packages.mjs'
import { keepTypesAsWritten } from './api-types.mjs'
import { root } from './page.mjs'

/** Types that exported types use, and that are not exported on purpose. */
const INNER_TYPES = [
  'CommandOf',
  'Connection',
  'EventSocket',
  'EvictionAnswer',
  'ExternalRootKeyLocation',
  'ManagerAnnouncement',
  'MissedEventsNotice',
  'NodeAnnouncement',
  'OperatorTlsIdentity',
  'SharedLog',
  'WithTimestamp',
]

/** TypeDoc reports a missing export only for a type of the documented package. The roles count as that package. */
function adoptTypesOfRoles({ packageName, reflections }) {
  const visitor = makeRecursiveVisitor({
    reference(type) {
      if (ROLES.some((name) => type.package === `@leastwise/${name}`)) type.package = packageName
    },
  })
  for (const { type, extendedTypes = [], default: fallback } of Object.values(reflections))
    for (const each of [type, fallback, ...extendedTypes]) each?.visit(visitor)
}

/** Returns `{ specifier, exports }` for each entry point. A name that several entry points export occurs once. */
export async function readEntryPoints() {
  const source = join(root, 'manager/packages/cluster')
  const { exports } = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8'))
  const app = await Application.bootstrap({
    entryPoints: Object.values(exports).flatMap((target) =>
      typeof target === 'string' ? [] : [join(source, target['@leastwise/source'])],
    ),
    tsconfig: join(source, 'tsconfig.json'),
    intentionallyNotExported: INNER_TYPES,
    disableSources: true,
    excludeExternals: true,
    logLevel: 'Warn',
    readme: 'none',
    skipErrorChecking: true,
    sort: ['source-order'],
  })
  keepTypesAsWritten(app.converter)
  const project = await app.convert()
  if (project !== undefined) {
    adoptTypesOfRoles(project)
    app.validate(project)
  }
  if (app.logger.hasWarnings() || app.logger.hasErrors()) throw new Error('TypeDoc has reported the faults above')
  return project.children
    .map(({ name, children }) => ({
      specifier: name === 'index' ? 'leastwise' : `leastwise/${name}`,
      exports: children.filter(({ kind }) => kind !== ReflectionKind.Reference).sort(byName),
    }))
    .sort((left, right) => left.specifier.localeCompare(right.specifier, 'en'))
}

const byName = (left, right) => left.name.localeCompare(right.name, 'en')

/** The call signatures of a function, or of a property that holds a function. */
export const signaturesOf = (declaration) => declaration.signatures ?? declaration.type?.declaration?.signatures ?? []

/** TypeDoc keeps the comment of a function with its signature. */
export const commentOf = (declaration) => declaration.comment ?? signaturesOf(declaration)[0]?.comment

/** The members that are written in a type itself, as in `{ follow?: boolean } & Abortable`. */
function inlineMembersOf(type) {
  if (type?.type === 'intersection') return type.types.flatMap(inlineMembersOf)
  return type?.declaration?.children ?? []
}

export const isOptional = ({ flags, defaultValue }) => flags.isOptional || defaultValue !== undefined

/** The fields of a parameter that is an object of options. The required fields come first. */
function fieldsOf(type) {
  if (type.type === 'intersection') return type.types.flatMap(fieldsOf)
  const fields = type.reflection?.kind === ReflectionKind.Interface ? membersOf(type.reflection) : inlineMembersOf(type)
  return fields.toSorted((left, right) => Number(isOptional(left)) - Number(isOptional(right)))
}

/** The parameters whose fields the page of a call shows. They come from the first overload that has any. */
export const optionsOf = (declaration) =>
  signaturesOf(declaration)
    .map(({ parameters = [] }) =>
      parameters
        .map(({ name, type }) => ({ name, type, fields: fieldsOf(type) }))
        .filter(({ fields }) => fields.length > 0),
    )
    .find((found) => found.length > 0) ?? []

/** The members of an interface or class, of an alias of an object type, or of a property with an object type. */
export const membersOf = (declaration) =>
  (declaration.children ?? inlineMembersOf(declaration.type)).filter(({ kind }) => kind !== ReflectionKind.Constructor)
