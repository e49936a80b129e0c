import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { tempDir } from '../support/temp-dir.ts'
import { ROOT } from './repository.ts'

const REFUSED = [
  'const [a, b] = [1, 2]',
  'let [c = 1] = [a] as const',
  'for (let [at, end] = [0, 9]; at < end; ) at += 1',
  '[x, y] = [y, x + 1]',
]
const ALLOWED = [
  '[x, y] = [y, x]',
  '[list[0], list[1]] = [list[1], list[0]]',
  'const [d, e] = pair()',
  'const [first, ...rest] = [...list, 1]',
  'for (const [key, value] of [[1, 2]]) use(key, value)',
]

it('the linter refuses a list of names with a list of values, except in a swap', () => {
  const cwd = tempDir()
  const lines = [...REFUSED, ...ALLOWED]
  const config = {
    jsPlugins: [join(ROOT, 'tools/lint/lint-rules.mjs')],
    categories: { correctness: 'off' },
    rules: { 'leastwise/one-at-a-time': 'error' },
  }
  writeFileSync(join(cwd, '.oxlintrc.json'), JSON.stringify(config))
  writeFileSync(join(cwd, 'sample.ts'), lines.join(';\n'))
  const command = [join(ROOT, 'node_modules/oxlint/bin/oxlint'), '--format', 'unix', 'sample.ts']
  const { stdout } = spawnSync(process.execPath, command, { cwd, encoding: 'utf8' })
  const reportedLines = Array.from(stdout.matchAll(/^sample\.ts:(\d+)/gm), ([, line]) => lines[Number(line) - 1])
  expect(reportedLines).toEqual(REFUSED)
})
