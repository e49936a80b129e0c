import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect, it } from 'vitest'

const DIRECTORY = resolve(import.meta.dirname, '../../docs/api')
const read = (page: string): string => readFileSync(join(DIRECTORY, page), 'utf8')

it.each([
  ['calls/runWithSecrets.md', 'command: readonly [string, ...string[]]'],
  ['types/ManagerOptions.md', '`readonly [string, ...string[]]`'],
  ['types/ProgramEnd.md', 'NodeJS.Signals'],
])('the API page %s keeps the type %s', (page, type) => {
  expect(read(page)).toContain(type)
})

it('no API page has a name that only the compiler or TypeDoc uses', () => {
  const pages = readdirSync(DIRECTORY, { recursive: true, encoding: 'utf8' }).filter((page) => page.endsWith('.md'))
  expect(pages.filter((page) => /__namedParameters|__type|ArrayBufferLike/.test(read(page)))).toEqual([])
})
