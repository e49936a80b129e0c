import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { ROOT } from '../../architecture/repository.ts'
import { describePeer } from '../support/needs.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../support/user-project.ts'

const CALLS = {
  'identity/node': ['openCa', 'openIdentity'],
  'tokens/node': ['openJoinTokens'],
  'secrets/node': ['openSecrets', 'receiveSecrets', 'openTmpfsMount'],
  'raftlog/node': ['openJournal', 'openRaftStorage', 'openLog'],
  'trust/node': ['openWorkCheck'],
}

const libraryOf = (entry: string, calls: readonly string[]): string => `import * as sdk from 'leastwise/${entry}'
  const retry = <Args extends unknown[], Result>(call: (...args: Args) => Result) => (...args: Args) => call(...args)
  ${calls.map((call) => `export const ${call} = retry(sdk.${call})`).join('\n')}`

describePeer('a library that wraps our calls in a generic function', lacksPackage(), () => {
  let project = ''
  beforeAll(async () => {
    project = mkdtempSync(join(tmpdir(), 'lw-'))
    await installProject(project, [])
  }, BUILD_LIMIT_MS)
  afterAll(() => rmSync(project, { recursive: true, force: true }))

  // Each entry point gets a run of its own, because another import could load the types that it lacks.
  it.each(Object.entries(CALLS))('emits declarations for %s that name only entry points', (entry, calls) => {
    writeFileSync(join(project, 'library.mts'), libraryOf(entry, calls))
    const compiler = join(ROOT, 'node_modules/typescript-native/bin/tsc')
    const flags = ['--declaration', '--emitDeclarationOnly', '--strict', '--skipLibCheck', '--module', 'nodenext']
    const { stdout, status } = spawnSync(process.execPath, [compiler, ...flags, 'library.mts'], {
      cwd: project,
      encoding: 'utf8',
    })
    expect({ stdout, status }).toEqual({ stdout: '', status: 0 })
    const declarations = readFileSync(join(project, 'library.d.mts'), 'utf8')
    for (const call of calls) expect(declarations).toContain(`export declare const ${call}:`)
    expect(declarations).not.toContain('dist/')
  })
})
