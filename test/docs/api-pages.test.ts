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

it('no API page names a release of Leastwise', () => {
  const release = /\b(release|Leastwise)\s+(before\s+)?0\.\d|\b(earlier|former|older)\s+releases?\b/i
  expect(pages.filter((page) => release.test(read(page)))).toEqual([])
})

it('no API page calls a parameter given or passed; rename its copy instead', () => {
  expect(pages.filter((page) => /(\(|, |^ {2})(given|passed)\??: /m.test(read(page)))).toEqual([])
})
