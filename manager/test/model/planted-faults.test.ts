import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'

const root = join(import.meta.dirname, '../../..')

it('each fault that is planted for the simulation has its place in the sources, and a row in the page on tests', () => {
  const output = execFileSync(process.execPath, [join(root, 'tools/mutation/plant-faults.mjs'), '--check'], {
    encoding: 'utf8',
  })
  const names = output.trim().split('\n')
  const guide = readFileSync(join(root, 'docs/contributing/tests.md'), 'utf8')
  expect(names.length).toBeGreaterThanOrEqual(12)
  expect(names.filter((name) => !guide.includes(`| \`${name}\` |`))).toEqual([])
})
