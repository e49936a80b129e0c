// The folders show the design: none is crowded, and a package's README says what each holds, and whether it is pure.
import { dirname, matchesGlob } from 'node:path/posix'
import { describe, expect, it } from 'vitest'
import { inPackages, PACKAGES, pathsBelow, readText, SDK } from './repository.ts'

const MAX_FILES_IN_FOLDER = 21

interface Override {
  readonly files: readonly string[]
  readonly excludeFiles?: readonly string[]
  readonly rules: object
}

const { overrides } = JSON.parse(readText('.oxlintrc.json')) as { readonly overrides: readonly Override[] }
const pureRule = overrides.find(({ rules }) => 'leastwise/pure' in rules)!

const matchesAny = (path: string, patterns: readonly string[] = []): boolean =>
  patterns.some((pattern) => matchesGlob(path, pattern))
const isPure = (path: string): boolean => matchesAny(path, pureRule.files) && !matchesAny(path, pureRule.excludeFiles)

/** Returns the written files of a package, by their folder below `src`. */
function filesByFolder(name: string): ReadonlyMap<string, readonly string[]> {
  const source = `${inPackages(name)}/src`
  const files = pathsBelow(source).filter((path) => path.endsWith('.ts') && !/(^|\/)gen\//.test(path))
  return Map.groupBy(
    files.map((path) => `${source}/${path}`),
    (path) => dirname(path.slice(source.length + 1)),
  )
}

it.each(PACKAGES)('no folder of %s has more than about twenty files', (name) => {
  const crowded = [...filesByFolder(name)].filter(([, files]) => files.length > MAX_FILES_IN_FOLDER)
  expect(crowded.map(([folder]) => folder)).toEqual([])
})

describe.each(SDK)('the package %s', (name) => {
  it('has no folder with both pure files and others', () => {
    const mixed = [...filesByFolder(name)].filter(([, files]) => new Set(files.map(isPure)).size > 1)
    expect(mixed.map(([folder]) => folder)).toEqual([])
  })

  it('lists each folder in its README, and marks those that the linter keeps pure', () => {
    const rows = [...readText(inPackages(name), 'README.md').matchAll(/^\| `([^`]+)` \| (yes|no) \|/gm)]
    const listed = rows.map(([, folder, mark]) => [folder, mark === 'yes'])
    const folders = [...filesByFolder(name)].filter(([folder]) => folder !== '.')
    const found = folders.map(([folder, files]) => [folder, files.every(isPure)])
    expect(Object.fromEntries(listed)).toEqual(Object.fromEntries(found))
  })
})
