// The form that docs/contributing/README.md prescribes for each guide.
import { describe, expect, it } from 'vitest'
import { pages, withoutCode } from './manual-pages.ts'

const PARTS = ['Usage', 'Before production', 'More tasks', 'When a call fails', 'Details']
const MAX_RULES = 7
const MAX_WORDS = 1500

const guides = [...pages].filter(([page]) => page.startsWith('docs/guides/'))

/** What a reader sees down to the end of "Before production", with the code. */
function mainPathOf(text: string): string {
  const [mainPath] = text.split('\n## More tasks\n')
  return mainPath!.replaceAll(/<!--[\s\S]*?-->/g, '')
}

describe.each(guides)('%s', (_page, text) => {
  it('has the parts of a guide, in their order', () => {
    const parts = withoutCode(text).match(/(?<=^## ).+/gm)
    expect(parts).toEqual(PARTS)
  })

  it(`lists at most ${MAX_RULES} things to know before production`, () => {
    const [, beforeProduction = ''] = mainPathOf(text).split('\n## Before production\n')
    const rules = withoutCode(beforeProduction).match(/^- /gm) ?? []
    expect(rules.length).toBeGreaterThan(0)
    expect(rules.length).toBeLessThanOrEqual(MAX_RULES)
  })

  it(`has a main path of at most ${MAX_WORDS} words`, () => {
    const words = mainPathOf(text).trim().split(/\s+/)
    expect(words.length).toBeLessThanOrEqual(MAX_WORDS)
  })
})
