import { spawnSync } from 'node:child_process'
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { buildProgram, filesOf } from '../support/build-program.ts'
import { tempDir } from '../support/temp-dir.ts'

const FILES = filesOf('examples/own-transport')

describe('examples/own-transport', () => {
  let built: string
  beforeAll(() => {
    built = buildProgram(FILES)
  })
  afterAll(() => rmSync(built, { recursive: true, force: true }))
  function run(...args: string[]): string {
    const cwd = tempDir()
    const options = { cwd, env: { TMPDIR: cwd }, encoding: 'utf8', timeout: 200_000 } as const
    const { stdout, stderr, status } = spawnSync(process.execPath, args, options)
    expect([status, readdirSync(cwd)], stdout + stderr).toEqual([0, []])
    expect(stdout + stderr).not.toContain('LEASTWISE_UNCHECKED')
    return stdout
  }

  it('imports at most 8 values, from the four packages and Node', () => {
    const text = FILES.get('own-transport.ts')!
    const imports = [...text.matchAll(/^import (?:type )?\{ (.+) \} from '(.+)'$/gm)]
    expect(imports).toHaveLength(text.match(/^import /gm)!.length)
    const names = imports.flatMap(([, list, from]) => (from!.startsWith('leastwise') ? list!.split(', ') : []))
    expect(new Set(names.filter((name) => !name.startsWith('type '))).size).toBeLessThanOrEqual(8)
    for (const [, , from] of imports)
      expect(from).toMatch(/^(node:|\.\/|leastwise\/(identity|tokens|raftlog|secrets)\/node$)/)
  })

  it('loads no library of Peculiar', () => {
    const program = `import { registerHooks } from 'node:module'
      const resolved = []
      registerHooks({ resolve: (name, context, next) => (resolved.push(name), next(name, context)) })
      const loaded = () => resolved.some((name) => name.includes('@peculiar'))
      const { openCa } = await import('leastwise/identity/node')
      const ca = await openCa({ directory: process.argv[1] })
      await ca.crl()
      const before = loaded()
      await import('leastwise/identity/x509')
      console.log(before, loaded())`
    const args = ['--input-type=module', '-e', program, tempDir()]
    expect(spawnSync(process.execPath, args, { cwd: built, encoding: 'utf8' }).stdout).toBe('false true\n')
  })

  it('passes its unit tests without leaving a file', () => {
    expect(run('--test', '--test-reporter=tap', join(built, 'own-transport.test.js'))).toMatch(/^# pass 4$/m)
  })
})
