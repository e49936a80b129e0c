import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../support/temp-dir.ts'
import { readTests } from './defence-tests.ts'

const ROOT = join(import.meta.dirname, '../..')
const BODY = '() => { expect(1).toBe(1) }'

describe('the source of the test of a defence', () => {
  it.each([
    `it('a guard holds', ${BODY})`,
    `describe.skipIf(!isRoot)('b', () => { it.each([1])('guard %s', { timeout: 1 }, ${BODY}) })`,
    `it('guard', ({ skip }) => { skip(!isRoot, 'needs root'); clock.skip(5); assert.ok(1) })`,
    `it('guard', () => { const one = () => { return 1 }; return expectRefused(one) })`,
    `it('guard', () => fc.assert(law))`,
  ])('is accepted: %s', (source) => {
    expect(readTests(source)('guard')).toBeNull()
  })

  it.each([
    [`// it('guard', ${BODY})`, 'no test'],
    [`it('other', () => { expect('guard').toBe(1) })`, 'no test'],
    [`it.skip('guard', ${BODY})`, 'skipped'],
    [`it.todo('guard')`, 'skipped'],
    [`it.fails('guard', ${BODY})`, 'skipped'],
    [`it.skipIf(true)('guard', ${BODY})`, 'skipped'],
    [`it('guard', { skip: true }, ${BODY})`, 'skipped'],
    [`describe.skip.each([1])('b', () => { it('guard', ${BODY}) })`, 'skipped'],
    [`it('guard', (context) => { context.skip('later'); expect(1).toBe(1) })`, 'skipped'],
    [`it('guard', () => { run() /* expect(1).toBe(1) */ })`, 'asserts nothing'],
    [`it('guard', () => { if (!isRoot) return; expect(1).toBe(1) })`, 'can return'],
  ])('is refused: %s', (source, flaw) => {
    expect(readTests(source)('guard')).toContain(flaw)
  })
})

it('a run fails for each defence whose test was not defined, and not for skipped or filtered tests', () => {
  const root = tempDir()
  const titles = ['refuses %s (twice)', 'of $name', 'needs root', 'is left out', 'has no case %s', 'is never defined']
  const defences = titles.map((title, at) => ({
    defence: `D${at}`,
    tests: { 'a.test.js': [title], 'b.test.js': ['b'] },
  }))
  const reporter = [join(ROOT, 'tools/test/defences-ran.mjs'), { lists: [join(root, 'list.json')] }]
  const files = {
    'list.json': JSON.stringify({ area: defences }),
    'vitest.config.mjs': `export default ${JSON.stringify({ test: { globals: true, reporters: [reporter] } })}`,
    'a.test.js': `
      it.each(['a\\nb'])('refuses %s (twice)', ${BODY})
      it.each([{ name: 'x' }])('refuses a key of $name', ${BODY})
      describe.skipIf(true)('refuses', () => { it('needs root', ${BODY}) })
      it('is left out', ${BODY})
      it.each([])('has no case %s', ${BODY})
      if (false) it('is never defined', ${BODY})`,
  }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(root, name), text)
  const command = [join(ROOT, 'node_modules/vitest/vitest.mjs'), 'run', '-t', 'refuses']
  const { status, stderr } = spawnSync(process.execPath, command, { cwd: root, encoding: 'utf8' })
  expect(stderr.match(/(?<=^defences: ")D\d/gm), stderr).toEqual(['D4', 'D5'])
  expect(status).toBe(1)
})
