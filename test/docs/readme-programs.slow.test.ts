import { describe, expect, it } from 'vitest'
import { readText } from '../architecture/repository.ts'
import { blocks } from './blocks.ts'
import { EXECUTED } from './executed.ts'
import { openPageShell } from './page-shell.ts'
import { runPage } from './run-page.ts'

describe('a program in', () => {
  const programs = EXECUTED['js']!.flatMap((page) =>
    blocks(readText(page))
      .filter(({ language, flags }) => language === 'js' && flags[0] !== 'no-run')
      .map(({ text }) => ({ page, text })),
  )

  it.each(programs)('$page runs in an empty directory, and prints what the page says', async ({ text }) => {
    const page = ['```js hello.mjs', text, '```', '```sh', 'node hello.mjs', '```'].join('\n')
    await using shell = openPageShell()
    await shell.run('enter_project "$SCRATCH"')
    expect(await runPage(shell, page)).toBe('bill has read 4242\nevicted\n')
  })
})
