import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect, it } from 'vitest'
import { pathsBelow } from '../architecture/repository.ts'

const DIRECTORY = resolve(import.meta.dirname, '../../docs')
const read = (page: string): string => readFileSync(join(DIRECTORY, page), 'utf8')
const pages = pathsBelow(DIRECTORY).filter((page) => /^(manager\/)?api\/.+\.md$/.test(page))

it('no API page has a name that only the compiler or TypeDoc uses', () => {
  expect(pages.filter((page) => /__namedParameters|__type|__@|ArrayBufferLike/.test(read(page)))).toEqual([])
})

it('no API page shows a type that exists only for the compiler', () => {
  const compilerType = /\b(AnyIdentityOptions|AtUrl|FetchedToken|UncheckedRequest|WithUncheckedResults)\b/
  expect(pages.filter((page) => compilerType.test(read(page)))).toEqual([])
})

const sdkText = pages
  .filter((page) => /^api\/[^/]+$/.test(page))
  .map(read)
  .join('\n')

it('the API of the SDK has one section for each call and type', () => {
  const headings: readonly string[] = sdkText.match(/^### .+/gm) ?? []
  const repeated = new Set(headings.filter((heading, at) => headings.indexOf(heading) !== at))
  expect(headings).toContain('### `memoryStore`')
  // Several packages each declare a type of their own with these names.
  expect([...repeated].sort()).toEqual(['### Type `Role`', '### Type `UnlockKey`'])
})

it('each option of a call has a type and a meaning', () => {
  const tables = sdkText.match(/(?<=^\| option \|.+\n\| ---.+\n)(\|.+\n)+/gm) ?? []
  const rows = tables.flatMap((each) => each.trim().split('\n'))
  expect(rows.length).toBeGreaterThan(100)
  expect(rows.filter((row) => !/^\| `\S+`( \(required\))? \| \[?`.+[`)] \| \S.+ \|$/.test(row))).toEqual([])
})

it('an option has the types and the comments of all forms of its call', () => {
  const [row] = /^\| `token` \|.+/m.exec(read('api/identity-node.md')) ?? []
  expect(row).toContain('| `string` or `Uint8Array` or [`FetchToken`](#type-fetchtoken) |')
  expect(row).toMatch(/A node needs it only to join.+It is called for each attempt to join/)
})

it('no API page names a release of Leastwise', () => {
  const release = /\b(release|Leastwise)\s+(before\s+)?0\.\d|\b(earlier|former|older)\s+releases?\b/i
  expect(pages.filter((page) => release.test(read(page)))).toEqual([])
})

it('no API page calls a parameter given or passed; rename its copy instead', () => {
  expect(pages.filter((page) => /(\(|, |^ {2})(given|passed)\??: /m.test(read(page)))).toEqual([])
})
