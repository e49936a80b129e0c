// Chooses the one page of docs/api that describes a type or a call. The tarball of a small package has only its own
// pages and the shared page, so its pages may link to no other.
import { SMALL } from '../packages.mjs'
import { anchorOfType, typesUsedBy } from './api-members.mjs'

export const SHARED_FILE = 'shared.md'

const isSmall = ({ packageName }) => SMALL.includes(packageName)
export const isOfTrust = ({ packageName }) => packageName === 'trust'

/** Returns the link from a page to the section of a type, or undefined if the page can reach no such section. */
export function findType(symbol, page) {
  for (const home of [page, ...page.reachablePages]) {
    const section = [...home.types, ...home.innerTypes].find(([, each]) => each === symbol)
    if (section === undefined) continue
    const [name] = section
    return { name, href: `${home === page ? '' : home.pageFile}${anchorOfType(name)}` }
  }
  return undefined
}

/** A type without an export goes to the first page that uses it. */
function placeInnerTypes(page, checker) {
  const symbols = [...page.exported.values()].map(({ symbol }) => symbol)
  // The list grows during the iteration.
  for (const symbol of symbols)
    for (const used of typesUsedBy(symbol, checker).filter((each) => findType(each, page) === undefined)) {
      page.innerTypes.push([used.name, used])
      symbols.push(used)
    }
}

/** Returns the symbols that have a section in several packages. */
function findSharedSymbols(pages) {
  const firstPackages = new Map()
  const shared = new Set()
  for (const { packageName, calls, types, innerTypes } of pages)
    for (const [, symbol] of [...calls, ...types, ...innerTypes]) {
      if (!firstPackages.has(symbol)) firstPackages.set(symbol, packageName)
      if (firstPackages.get(symbol) !== packageName) shared.add(symbol)
    }
  return shared
}

/** Removes the sections that several packages have from their pages, and returns the page that has them instead. */
function moveSharedSections(pages) {
  const sharedSymbols = findSharedSymbols(pages)
  const isShared = ([, symbol]) => sharedSymbols.has(symbol)
  function collect(kind) {
    const sections = pages.flatMap((page) => page[kind].filter(isShared))
    return sections.filter(([, symbol], at) => sections.findIndex(([, each]) => each === symbol) === at)
  }
  const calls = collect('calls')
  const types = collect('types')
  const innerTypes = collect('innerTypes').filter(([, symbol]) => !types.some(([, each]) => each === symbol))
  for (const page of pages) {
    page.sharedCalls = page.calls.filter(isShared)
    page.sharedTypes = page.types.filter(isShared)
    page.types = page.types.filter((each) => !isShared(each))
    page.innerTypes = page.innerTypes.filter((each) => !isShared(each))
  }
  return { pageFile: SHARED_FILE, calls, types, innerTypes, sharedCalls: [], sharedTypes: [], reachablePages: [] }
}

/** A type that several entry points of one package export keeps its section on the first of their pages. */
function dropRepeatedTypes(pages) {
  const placed = new Set()
  for (const page of pages) {
    const isPlaced = ([, symbol]) => placed.has(symbol)
    page.sharedTypes.push(...page.types.filter(isPlaced))
    page.types = page.types.filter((each) => !isPlaced(each))
    for (const [, symbol] of page.types) placed.add(symbol)
  }
}

/**
 * Gives each page of the SDK its sections, and the pages to which it may link. Returns the shared page.
 *
 * @param pages - Their `calls`, `types` and `innerTypes` are lists of `[name, symbol]`.
 */
export function placeSections(pages, checker) {
  const smallPages = pages.filter(isSmall)
  const pagesBeside = (page) => pages.filter(({ packageName }) => packageName === page.packageName)
  for (const page of smallPages) page.reachablePages = pagesBeside(page)
  const frontsFirst = smallPages.toSorted((left, right) => Number(right.isFront) - Number(left.isFront))
  for (const page of frontsFirst) placeInnerTypes(page, checker)

  const sharedPage = moveSharedSections(smallPages)
  for (const page of smallPages) page.reachablePages.push(sharedPage)
  dropRepeatedTypes(frontsFirst)

  // `trust` has no tarball of its own, so it may link to each package.
  for (const page of pages.filter(isOfTrust)) {
    page.reachablePages = [...pagesBeside(page), sharedPage, ...smallPages]
    placeInnerTypes(page, checker)
  }
  return sharedPage
}
