import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { tempDir } from '../support/temp-dir.ts'
import { ROOT } from './repository.ts'

const RULES = 'packages/base/src/rules.ts'
const FILES = {
  'package.json': JSON.stringify({ exports: { './a': { '@leastwise/source': './blocks/entries/src/a.ts' } } }),
  'tools/lint/manager-only.json': JSON.stringify({ reason: [`${RULES} listed`, `${RULES} shared`] }),
  'blocks/entries/src/a.ts': "export { open } from './open.ts'",
  'blocks/entries/src/open.ts':
    "import { shared as rule } from '@leastwise/base'\nexport const open = () => rule().lone",
  'packages/base/src/index.ts': "export * from './rules.ts'",
  [RULES]: [
    'export const shared = () => inner',
    'export const inner = 1',
    'export const lone = () => belowLone',
    'export const belowLone = 1',
    'export const listed = 1',
    'export interface Shape {}',
  ].join('\n'),
  'manager/packages/manager/src/a.ts': [
    "import { inner, listed, lone, type Shape, shared } from '@leastwise/base/rules.ts'",
    'export const all: Shape = [inner, listed, lone, shared]',
  ].join('\n'),
}

it('check:imports names each export that only the manager reaches, and each needless exception', () => {
  const cwd = tempDir()
  for (const [path, text] of Object.entries(FILES)) {
    const file = join(cwd, path)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, text)
  }
  const script = join(ROOT, 'tools/lint/check-manager-only.mjs')
  const { status, stderr } = spawnSync(process.execPath, [script], { cwd, encoding: 'utf8' })
  expect(stderr.trimEnd().split('\n')).toEqual([
    `${RULES} lone: only the manager reaches this; move it to manager/packages`,
    `${RULES} belowLone: only the manager reaches this; move it to manager/packages`,
    `${RULES} shared: needs no exception; remove it from tools/lint/manager-only.json`,
  ])
  expect(status).toBe(1)
})
