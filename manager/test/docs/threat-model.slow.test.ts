import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { readTests } from '../../../test/docs/defence-tests.ts'
import areas from '../../../test/docs/defences.json' with { type: 'json' }

interface Defence {
  readonly defence: string
  /** The attackers of docs/reference/threat-model.md that it stops. */
  readonly against: string
  readonly how: string
  /** The titles of the tests that prove it, by their file. */
  readonly tests: Readonly<Record<string, readonly string[]>>
}

const defences: readonly Defence[] = Object.values(areas).flat() as readonly Defence[]

describe('the defences of the threat model', () => {
  it.each(defences)('$defence: it names a test', ({ tests }) => {
    expect(Object.values(tests).flat()).not.toEqual([])
  })

  it.each([...new Set(defences.flatMap(({ tests }) => Object.keys(tests)))])('%s: its tests run and assert', (file) => {
    const flawOf = readTests(readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8'))
    for (const { defence, tests } of defences)
      for (const title of tests[file] ?? []) expect(flawOf(title), `"${defence}" needs "${title}"`).toBeNull()
  })

  it('are many', () => {
    expect(defences.length).toBeGreaterThan(150)
  })
})
