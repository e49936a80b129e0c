import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { tempDir } from '../support/temp-dir.ts'
import { readText } from './repository.ts'

it('the build tools ignore the files of Finder and Explorer, CRLF, and the remains of a removed package', () => {
  const root = join(tempDir(), 'my clone')
  const strays = ['.DS_Store', 'Thumbs.db', 'gone/dist/index.js', 'a/.DS_Store', 'a/src/._index.ts']
  const files = {
    ...Object.fromEntries(strays.map((path) => [`packages/${path}`, ''])),
    'package.json': '{ "exports": {} }',
    'packages/a/package.json': '{}',
    'packages/a/src/index.ts': 'a\r\nb\r\n',
    'tools/packages.mjs': readText('tools/packages.mjs'),
    'tools/portable.mjs': readText('tools/portable.mjs'),
    'main.mjs': `
      import { PACKAGES } from './tools/packages.mjs'
      import { pathsBelow, readText } from './tools/portable.mjs'
      console.log(JSON.stringify([PACKAGES, pathsBelow('packages/a'), readText('packages/a/src/index.ts')]))`,
  }
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  const printed = execFileSync(process.execPath, ['main.mjs'], { cwd: root, encoding: 'utf8' })
  expect(JSON.parse(printed)).toEqual([['a'], ['package.json', 'src', 'src/index.ts'], 'a\nb\n'])
})
