import { spawnSync } from 'node:child_process'
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { buildProgram, filesOf } from '../support/build-program.ts'
import { requires } from '../support/probes.ts'
import { tempDir } from '../support/temp-dir.ts'

const FILES = filesOf('examples/pure-cluster')

describe('examples/pure-cluster', () => {
  it('imports no block and no part, and has no cast', () => {
    const text = [...FILES].flatMap(([name, content]) => (name.endsWith('.ts') ? [content] : [])).join('')
    const imports = [...text.matchAll(/\{([^{}]+)\} from 'leastwise\/(\w+)(\/node)?'/g)]
    expect(imports).toHaveLength(text.match(/from 'leastwise/g)!.length)
    expect(text).not.toMatch(/open(Ca|Identity|JoinTokens|Secrets|Journal)\b|receiveSecrets/)
    expect(text.replaceAll(/(^import |^ +\* |\/[/*]).*/gm, '')).not.toMatch(/\b(as|any)\b/)
  })

  it('compiles, prints what its README shows, and leaves no file', requires('tmpfs'), () => {
    const [built, cwd] = [buildProgram(FILES), tempDir()]
    onTestFinished(() => rmSync(built, { recursive: true, force: true }))
    const options = { cwd, env: { TMPDIR: cwd }, encoding: 'utf8', timeout: 200_000 } as const
    const { stdout, stderr, status } = spawnSync(process.execPath, [join(built, 'main.js')], options)
    expect([status, readdirSync(cwd)], stderr).toEqual([0, []])
    expect(stdout + stderr).not.toContain('LEASTWISE_UNCHECKED')
    expect(stdout).toBe(/main\.js\n([^`]+)/.exec(FILES.get('README.md')!)![1])
  })
})
