import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { tempDir } from '../support/temp-dir.ts'
import { ROOT } from './repository.ts'

const FILES = {
  'packages/base/src/a/one.ts': "import type { B } from '../b/two.ts'",
  'packages/base/src/b/one.ts': "await import('../c/two.ts')",
  'packages/base/src/c/one.ts': "export { a } from '../a/two.ts'",
  'blocks/server/src/open.ts': "import './inner/one.ts'",
  'blocks/server/src/inner/one.ts': "import '../errors.ts'",
  'packages/raftlog/src/index.ts': "export * from './log/one.ts'",
  'packages/raftlog/src/log/one.ts': "import '../errors.ts'",
  'packages/secrets/src/one.ts': "import './two.ts'",
  'packages/tokens/src/one.ts': "// import './node/one.ts'",
  'packages/tokens/src/node/one.ts': "import '../one.ts'",
}

it('check:imports names each cycle of folders once, and allows the lists of exports', () => {
  const cwd = tempDir()
  for (const [path, text] of Object.entries(FILES)) {
    const file = join(cwd, path)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, text)
  }
  const { status, stderr } = spawnSync(process.execPath, [join(ROOT, 'tools/lint/check-folders.mjs')], {
    cwd,
    encoding: 'utf8',
  })
  expect(stderr.trimEnd().split('\n')).toEqual([
    'these imports form a cycle of folders:',
    '  blocks/server/src/inner/one.ts imports ../errors.ts',
    '  blocks/server/src/open.ts imports ./inner/one.ts',
    'these imports form a cycle of folders:',
    '  packages/base/src/a/one.ts imports ../b/two.ts',
    '  packages/base/src/b/one.ts imports ../c/two.ts',
    '  packages/base/src/c/one.ts imports ../a/two.ts',
  ])
  expect(status).toBe(1)
})
