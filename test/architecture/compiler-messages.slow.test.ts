import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { ROOT } from './repository.ts'

/** Compiles a program against the built declarations, and returns the compiler's errors. */
function compile(source: string): readonly string[] {
  // Inside the repository, so that the imports resolve.
  mkdirSync(join(ROOT, '.leastwise/tests'), { recursive: true })
  const folder = mkdtempSync(join(ROOT, '.leastwise/tests/messages-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const compilerOptions = { strict: true, module: 'nodenext', types: ['node'], noEmit: true, skipLibCheck: true }
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
  writeFileSync(join(folder, 'worker.mts'), source)
  const tsc = join(ROOT, 'node_modules/typescript-native/bin/tsc')
  const { stdout } = spawnSync(process.execPath, [tsc, '-p', '.'], { cwd: folder, encoding: 'utf8' })
  return stdout.split(/^(?=worker\.mts)/m)
}

it("TypeScript 7 names the real mistake in a worker's options, and does not blame url", () => {
  const errors = compile(`
    import { openIdentity } from 'leastwise/identity/node'
    const url = 'https://a.example'
    await openIdentity({ directory: 'data', url, token: process.env.JOIN_TOKEN })
    await openIdentity({ directory: 'data', url: process.env.SERVER_URL })
    await openIdentity({ directory: 'data', url: 'https://a.example', tokn: '' })
    await openIdentity({ directory: 'data', url, token: 1 })
  `)
  expect(errors).toEqual([
    expect.stringMatching(/Type '(string \| )?undefined' is not assignable/),
    expect.stringContaining("'tokn' does not exist"),
    expect.stringContaining("Type 'number' is not assignable"),
  ])
})
