import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { readTests } from './defence-tests.ts'

interface Defence {
  readonly defence: string
  /** The attackers of docs/reference/threat-model.md that it stops. */
  readonly against?: string
  /** The manager's list leaves out `against` and `how` if the SDK's list has the same defence. */
  readonly how?: string
  /** The titles of the tests that prove it, by their file. */
  readonly tests: Readonly<Record<string, readonly string[]>>
}

export const defencesIn = (areas: object): readonly Defence[] => Object.values(areas).flat() as readonly Defence[]

/** Tests that each defence of a list names tests that run and assert. */
export function describeDefences(defences: readonly Defence[]): void {
  describe('the defences of the threat model', () => {
    it.each(defences)('$defence: it names a test', ({ tests }) => {
      expect(Object.values(tests).flat()).not.toEqual([])
    })

    it.each([...new Set(defences.flatMap(({ tests }) => Object.keys(tests)))])(
      '%s: its tests run and assert',
      (file) => {
        const flawOf = readTests(readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8'))
        for (const { defence, tests } of defences)
          for (const title of tests[file] ?? []) expect(flawOf(title), `"${defence}" needs "${title}"`).toBeNull()
      },
    )

    it('are many', () => {
      expect(defences.length).toBeGreaterThan(120)
    })
  })
}
