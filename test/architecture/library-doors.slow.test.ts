import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { inPackages, PACKAGES, ROOT, readText } from './repository.ts'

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
