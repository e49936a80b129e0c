import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'

const { areaOf, EXEMPT, findLostPlaces } = (await import(
  new URL('../../tools/pins-checks.mjs', import.meta.url).href
)) as {
  areaOf: (file: string) => string | undefined
  EXEMPT: Record<string, string>
  findLostPlaces: (packages: string) => string[]
}
const lostPlacesIn = (path: string): string[] => findLostPlaces(fileURLToPath(new URL(path, import.meta.url)))

describe('the code that `npm run pins` counts', () => {
  it.each([
    ['a new package', 'new/src/a.ts', 'other'],
    ['a new folder in an exempt folder', 'cli/src/new/a.ts', 'other'],
    ['a new folder in an area', 'secrets/src/new/a.ts', 'secrets'],
    ['a named file in an exempt folder', 'manager/src/nodes/identify.ts', 'rights'],
  ])('includes %s', (_, file, area) => expect(areaOf(file)).toBe(area))

  it.each(['cli/src/a.ts', 'secrets/src/extras/templates/a.ts'])('excludes %s, whose folder is exempt', (file) =>
    expect(areaOf(file)).toBeUndefined(),
  )

  it('has a reason for each exemption', () => {
    expect(Object.entries(EXEMPT).filter(([, reason]) => !/^[A-Z].* .*\.$/.test(reason))).toEqual([])
  })

  it('names only places that exist', () => {
    expect(lostPlacesIn('../../packages')).toEqual([])
    expect(lostPlacesIn('fixtures')).toEqual(expect.arrayContaining(['cli/src', 'secrets/src']))
  })
})
