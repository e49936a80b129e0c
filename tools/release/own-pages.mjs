// The part of the manual that the tarball of one small package carries.
import { readdirSync } from 'node:fs'
import { join, posix } from 'node:path'
import { readText } from '../portable.mjs'

/** Matches a block of code, which stays as it is, or a link to a file of the repository. */
const CODE_OR_LINK = /^```[\s\S]*?^```|!?\[((?:`[^`\n]*`|[^[\]`\n])*)\]\((?!\w+:|#)([^)#\s]+)(#[^)\s]*)?\)/gm

const INSTALL = 'docs/operations/deploy.md'
/** The pages for users link to each other and share the tutorial's setup, so each package has them all. */
const START = ['docs/tutorial.md', 'docs/concepts.md']
const FOLDERS = ['docs/guides', 'docs/operations', 'docs/reference']
const SMALL_IMPORT = /from 'leastwise\/(?=(identity|tokens|raftlog|secrets)[/'])/g
const OTHER_PAGES = '\nThe other pages of the manual are in the folder `docs` of the package `leastwise`.\n'

/**
 * Returns the text of each page by its path in the tarball: the README, the pages that it links to, the SDK's
 * pages for users, and the API of the package. A link to any other page becomes plain text.
 */
export function ownPages(root, name) {
  const readme = `packages/${name}/README.md`
  const read = (page) =>
    readText(root, page).replace('../../README.md#install', `../../${INSTALL}#install-one-package-alone`)
  const targetOf = (page, path) => posix.join(posix.dirname(page), path)
  const linksOf = (page) =>
    [...read(page).matchAll(CODE_OR_LINK)].flatMap(([, , path]) => (path === undefined ? [] : targetOf(page, path)))
  const pagesIn = (folder) => readdirSync(join(root, folder)).map((file) => `${folder}/${file}`)
  const ownApi = new RegExp(`/(shared|${name}(-node|-web|-x509)?(-parts)?)\\.md$`)
  const all = [
    ...START,
    ...FOLDERS.flatMap(pagesIn),
    ...pagesIn('docs/api').filter((page) => ownApi.test(page)),
    ...linksOf(readme).filter((target) => /^docs\/.+\.md$/.test(target)),
  ]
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
