// Chooses the one page of the API that describes each call and type.
import { DeclarationReflection, makeRecursiveVisitor, ReflectionKind } from 'typedoc'

/** Returns the declarations, and each type to which they lead. */
function withUsedTypes(declarations) {
  const found = new Set(declarations)
  const visitor = makeRecursiveVisitor({
    reference({ reflection }) {
      if (reflection?.parent.kindOf(ReflectionKind.Module)) found.add(reflection)
    },
    reflection: ({ declaration }) => visit(declaration),
  })
  function visit(reflection) {
    for (const type of [reflection.type, ...(reflection.extendedTypes ?? [])]) type?.visit(visitor)
    reflection.traverse((child) => void visit(child))
  }
  // The set grows during the iteration.
  for (const declaration of found) visit(declaration)
  return found
}

function createPage(project, { specifier, isOfSdk, isParts, names }) {
  const module = project.children.find(({ name }) => name === specifier)
  const fileName = specifier.replace('leastwise/', '').replaceAll('/', '-')
  const children = module.children.toSorted((left, right) => names.indexOf(left.name) - names.indexOf(right.name))
  const targetOf = (child) => (child.isReference() ? child.getTargetReflectionDeep() : child)
  return {
    module,
    isOfSdk,
    isParts,
    path: `${isOfSdk ? 'docs/api' : 'manager/docs/api'}/${fileName}.md`,
    exports: new Map(children.map((child) => [child.name, targetOf(child)])),
    sections: [],
  }
}

const SHARED_PACKAGES = ['@leastwise/base', '@leastwise/storage']
/** The shared page also has these names of other packages. */
const SHARED_NAMES = ['dangerouslyWriteSecretsToDisk', 'resetsApart']

/** The tarball of a small package has only its own pages and this one, which describes the shared packages. */
function createSharedPage(project) {
  const module = new DeclarationReflection('What the packages share', ReflectionKind.Module, project)
  return { module, path: 'docs/api/shared.md', exports: new Map(), sections: [] }
}

/** A name that several entry points export is described on the first of their pages in this order. */
function rankOf({ module, isParts }) {
  if (isParts) return 2
  return /^leastwise\/(trust|stores)/.test(module.name) ? 1 : 0
}

/**
 * Returns the pages, and stores them in `project.apiPages` for the theme. A declaration is marked with `isBrief` if
 * only the pages of parts lead to it, and with `isInner` if no entry point exports it.
 */
export function arrangePages(project, entryPoints) {
  const pages = entryPoints.map((entryPoint) => createPage(project, entryPoint))
  pages.sort((left, right) => rankOf(left) - rankOf(right) || left.module.name.localeCompare(right.module.name, 'en'))
  const sharedPage = createSharedPage(project)
  const exportsOf = (somePages) => somePages.flatMap(({ exports }) => [...exports.values()])
  const exported = new Set(exportsOf(pages))
  const main = withUsedTypes(exportsOf(pages.filter(({ isParts }) => !isParts)))

  const placed = new Set()
  function place(declarations, page) {
    for (const declaration of declarations) {
      if (placed.has(declaration)) continue
      placed.add(declaration)
      const { packageName } = project.getSymbolIdFromReflection(declaration)
      const isShared = SHARED_PACKAGES.includes(packageName) || SHARED_NAMES.includes(declaration.name)
      const home = isShared && page.isOfSdk ? sharedPage : page
      home.sections.push(declaration)
      declaration.parent = home.module
      declaration.isBrief = !main.has(declaration)
      declaration.isInner = !exported.has(declaration)
    }
  }
  // The SDK comes first, because its pages must not depend on those of the manager.
  for (const manual of [pages.filter(({ isOfSdk }) => isOfSdk), pages.filter(({ isOfSdk }) => !isOfSdk)]) {
    for (const page of manual) place(page.exports.values(), page)
    for (const page of manual) {
      const used = [...withUsedTypes(page.exports.values())]
      // The parts of the manager's protocol would lead to each generated message.
      place(page.isOfSdk ? used : used.filter((each) => main.has(each)), page)
    }
  }
  project.apiPages = [...pages, sharedPage]
  return project.apiPages
}
