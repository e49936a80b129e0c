import { describe, expect, it } from 'vitest'
import { requires } from '../support/probes.ts'
import { openPageShell } from './page-shell.ts'
import { runPage } from './run-page.ts'
import { matchesShown } from './shown-output.ts'

const block = (info: string, ...lines: readonly string[]): string => [`\`\`\`${info}`, ...lines, '```\n'].join('\n')

async function run(...parts: readonly string[]): Promise<string> {
  await using shell = openPageShell()
  return await runPage(shell, parts.join(''))
}

describe('the run of a page', requires('bash'), () => {
  it('writes files, and runs hidden and shown commands in one shell', async () => {
    const printed = await run(
      block('text notes/a.txt', "it's $5"),
      '<!-- test: NAME=notes -->\n',
      block('sh no-run never', 'false'),
      block('console', '$ cat \\', '    $NAME/a.txt', "it's $5", '$ (echo up; echo more) &', 'up'),
    )
    expect(printed).toMatch(/^it's \$5\nup\n/)
  })

  it.each([
    ['other output', block('console', '$ echo one', 'two')],
    ['a failure that the page does not show', block('console', '$ false')],
    ['a failure before the last line of a script', block('sh', 'false', 'true')],
    ['a failure of a hidden command', '<!-- test: false -->\n'],
  ])('fails for %s', async (_, page) => {
    await expect(run(page)).rejects.toThrow(/^line [12]: /)
  })
})

describe('the output that a page shows', () => {
  it.each([
    [`${'k'.repeat(25)}  at 2026-01-02 03:04`, `${'m'.repeat(25)} at 2027-05-06 07:08\n`, true],
    ['a\n…\nz', 'a\nz\n', true],
    ['a … c\n…', 'a b c\nd\ne\n', true],
    ['a … c', 'a b\nb c\n', false],
    ['a', 'a\nb\n', false],
    ['13 bytes', '14 bytes\n', false],
    ['a.c', 'abc\n', false],
  ])('%j against %j is %s', (shown, printed, isMatch) => {
    expect(matchesShown(shown, printed)).toBe(isMatch)
  })
})
