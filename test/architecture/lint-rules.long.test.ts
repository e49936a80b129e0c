import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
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

/** Lints a file that has these lines with one rule, and returns the lines that it refuses. */
function refusedLines(rule: string, file: string, lines: readonly string[]): (string | undefined)[] {
  const cwd = tempDir()
  const config = {
    jsPlugins: [join(ROOT, 'tools/lint/lint-rules.mjs')],
    categories: { correctness: 'off' },
    rules: { [`leastwise/${rule}`]: 'error' },
  }
  writeFileSync(join(cwd, '.oxlintrc.json'), JSON.stringify(config))
  mkdirSync(dirname(join(cwd, file)), { recursive: true })
  writeFileSync(join(cwd, file), lines.join(';\n'))
  const command = [join(ROOT, 'node_modules/oxlint/bin/oxlint'), '--format', 'unix', file]
  const { stdout } = spawnSync(process.execPath, command, { cwd, encoding: 'utf8' })
  return Array.from(stdout.matchAll(/^\S+\.ts:(\d+)/gm), ([, line]) => lines[Number(line) - 1])
}

it('the linter refuses a list of names with a list of values, except in a swap', () => {
  expect(refusedLines('one-at-a-time', 'sample.ts', [...REFUSED, ...ALLOWED])).toEqual(REFUSED)
})

const HIDDEN_MEMBER = 'Reflect.get(ca, key)'
const LIST_WATCH = 'ca[LIST_WATCH]'
const SECRETS_LINK = 'secrets[SECRETS_LINK]'
const OWN_SYMBOL = "ca[Symbol.for('leastwise.ca.list-watch')]"

it.each([
  ['any file', 'secrets/state/release-orphans.ts', [HIDDEN_MEMBER, LIST_WATCH, SECRETS_LINK, OWN_SYMBOL]],
  ['a reader', 'secrets/state/ca-memory.ts', [SECRETS_LINK, OWN_SYMBOL]],
  ['a writer', 'open-secrets.ts', [HIDDEN_MEMBER, LIST_WATCH, OWN_SYMBOL]],
])('the linter keeps the links of other files out of %s', (_, file, refused) => {
  const lines = [HIDDEN_MEMBER, LIST_WATCH, SECRETS_LINK, OWN_SYMBOL, 'memory.isEvicted(nodeId)']
  expect(refusedLines('links', `blocks/server/src/${file}`, lines)).toEqual(refused)
})
