// The part of the manual that the tarball of one small package carries.
import { readdirSync } from 'node:fs'
import { join, posix } from 'node:path'
import { readText } from '../portable.mjs'

/** Matches a block of code, which stays as it is, or a link to a file of the repository. */
const CODE_OR_LINK = /^```[\s\S]*?^```|!?\[((?:`[^`\n]*`|[^[\]`\n])*)\]\((?!\w+:|#)([^)#\s]+)(#[^)\s]*)?\)/gm

const INSTALL = 'docs/operations/deploy.md'
/** Each block refers to these pages for its codes, its limits and its attackers. */
const SHARED = ['errors', 'limits', 'threat-model'].map((page) => `docs/reference/${page}.md`)
/** It has the calls and types that several packages have. */
const SHARED_API = 'docs/api/shared.md'
const SMALL_IMPORT = /from 'leastwise\/(?=(identity|tokens|raftlog|secrets)[/'])/g
const OTHER_PAGES = '\nThe other pages of the manual are in the folder `docs` of the package `leastwise`.\n'

/**
 * Returns the text of each page by its path in the tarball: the README, the pages that it links to, the pages that
 * its blocks need, and the reference of the package's exports. A link to any other page becomes plain text.
 */
export function ownPages(root, name) {
  const readme = `packages/${name}/README.md`
  const read = (page) =>
    readText(root, page).replace('../../README.md#install', `../../${INSTALL}#install-one-package-alone`)
  const targetOf = (page, path) => posix.join(posix.dirname(page), path)
  const linksOf = (page) =>
    [...read(page).matchAll(CODE_OR_LINK)].flatMap(([, , path]) => (path === undefined ? [] : targetOf(page, path)))
  const entryPoints = readdirSync(join(root, 'docs/api'))
    .filter((file) => new RegExp(`^${name}(-node|-web|-x509)?(-parts)?\\.md$`).test(file))
    .map((file) => `docs/api/${file}`)
  const manualLinksOf = (page) => linksOf(page).filter((target) => /^docs\/.+\.md$/.test(target))
  const isOfBlock = (page) => page.startsWith('docs/guides/')
  const topics = manualLinksOf(readme)
  const blocks = new Set(topics.filter(isOfBlock))
  const needed = [...blocks].flatMap(manualLinksOf)
  // The set grows during the iteration.
  for (const page of blocks) for (const target of manualLinksOf(page).filter(isOfBlock)) blocks.add(target)
  const all = [INSTALL, ...SHARED, ...topics, ...needed, ...blocks, ...entryPoints, SHARED_API]
  const places = new Map([[readme, 'README.md'], ...all.map((page) => [page, page])])

  const relink = (page) =>
    read(page).replaceAll(CODE_OR_LINK, (all, words, path, anchor = '') => {
      if (path === undefined) return all
      const place = places.get(targetOf(page, path))
      if (place === undefined) return words
      return `[${words}](${posix.relative(posix.dirname(places.get(page)), place)}${anchor})`
    })
  const pages = Object.fromEntries(
    [...places].map(([page, place]) => [place, relink(page).replaceAll(SMALL_IMPORT, "from '@leastwise/")]),
  )
  const titled = pages['README.md'].replace(/^# leastwise\//, '# @leastwise/')
  return { ...pages, 'README.md': titled.replaceAll("from 'leastwise/", "from '@leastwise/") + OTHER_PAGES }
}
