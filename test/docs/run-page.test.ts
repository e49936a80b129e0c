import { describe, expect, it } from 'vitest'
import { requires } from '../support/probes.ts'
import { openPageShell } from './page-shell.ts'
import { runPage } from './run-page.ts'
import { matchesShown } from './shown-output.ts'

const block = (info: string, ...lines: readonly string[]): string => [`\`\`\`${info}`, ...lines, '```\n'].join('\n')

async function run(...parts: readonly string[]): Promise<string> {
  await using shell = openPageShell()
  return await runPage(shell, parts.join(''), 0)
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

  it('types at a prompt, which keeps its variables until it ends', async () => {
    const printed = await run(
      block('js prompt', 'const sum = await Promise.resolve(', '  1 + 2,', ')'),
      block('js prompt', 'sum'),
      block('text output', '3'),
      block('js prompt', 'process.exit()'),
      block('js prompt', "fs.writeFileSync('type', typeof sum)"),
      block('sh', 'cat type'),
    )
    expect(printed).toBe('undefined')
  })

  it('changes a file as a diff says, and fails if the diff does not fit', async () => {
    const file = block('text list', 'one', 'two')
    expect(await run(file, block('diff list', ' one', '-two', '+$&'), block('sh', 'cat list'))).toBe('one\n$&\n')
    await expect(run(file, block('diff list', '-three'))).rejects.toThrow('list lacks')
  })

  it('fails for other output of a prompt', async () => {
    await expect(run(block('js prompt', '1 + 2'), block('text output', '4'))).rejects.toThrow('line 5: expected')
  })

  it.each([
    ['an error at a prompt', block('js prompt', "await Promise.reject(new Error('no'))")],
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
