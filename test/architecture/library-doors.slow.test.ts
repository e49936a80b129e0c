import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { inPackages, PACKAGES, pathsBelow, ROOT, readText } from './repository.ts'

describe('the arrows between the packages', () => {
  const sources = PACKAGES.flatMap((name) =>
    readdirSync(join(ROOT, inPackages(name), 'src'), { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('.ts'))
      .map((path) => ({ name, path, text: readText(inPackages(name), 'src', path) })),
  )

  it.each(['tweetnacl', 'lru-cache', '@peculiar/x509', '@peculiar/webcrypto', 'reflect-metadata'])(
    'reach %s through one file in each package',
    (module) => {
      const imported = new RegExp(`\\b(from|import)\\b[\\s(]*'${module}['/]`)
      const doors = sources.filter(({ text }) => imported.test(text))
      const packages = doors.map(({ name }) => name)
      expect(new Set(packages).size, doors.map(({ name, path }) => `${name}/${path}`).join(', ')).toBe(packages.length)
      expect(doors, 'a declared dependency is really used').not.toEqual([])
    },
  )
})

// Test files share their modules. So one failed import of that library would fail each later file of the same worker.
it('each test loads the polyfill before @peculiar/x509', () => {
  const paths = ['test', 'manager/test'].flatMap((folder) => pathsBelow(folder).map((path) => join(folder, path)))
  const sources = paths.filter((path) => path.endsWith('.ts') && !path.includes('node_modules'))
  const importers = sources.flatMap((path) => {
    const text = readText(path)
    const at = text.search(/^(import .*|\}) from '@peculiar\/x509'$/m)
    return at < 0 ? [] : [{ path, before: text.slice(0, at) }]
  })
  expect(importers.length).toBeGreaterThan(3)
  const unprepared = importers.filter(
    ({ before }) => !/^import '(reflect-metadata|leastwise\/identity\/x509)'$/m.test(before),
  )
  expect(unprepared.map(({ path }) => path)).toEqual([])
})
