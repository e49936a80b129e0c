import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { ROOT } from '../../architecture/repository.ts'
import { describePeer } from '../support/needs.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../support/user-project.ts'

const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { readonly exports: object }
const ENTRIES = Object.keys(exports)
  .filter((subpath) => /^\.\/(identity|raftlog|secrets|stores|tokens|trust)(\/|$)/.test(subpath))
  .map((subpath) => `leastwise${subpath.slice(1)}`)

const isCall = (value: unknown): boolean => typeof value === 'function' && !String(value).startsWith('class')

/** Lists the functions of an entry point, and the methods of its objects, such as `tokenRegistry.decide`. */
function callsOf(loaded: object): readonly string[] {
  return Object.entries(loaded).flatMap(([name, value]: [string, unknown]) => {
    if (isCall(value)) return [name]
    if (typeof value !== 'object' || value === null) return []
    const methods = Object.entries(value).filter(([, member]) => isCall(member))
    return methods.map(([method]) => `${name}.${method}`)
  })
}

const wrapperOf = (call: string): string => call.replace('.', '_')

const libraryOf = (entry: string, calls: readonly string[]): string => `import * as sdk from '${entry}'
  const retry = <Args extends any[], Result>(call: (...args: Args) => Result) => (...args: Args) => call(...args)
  ${calls.map((call) => `export const ${wrapperOf(call)} = retry(sdk.${call}!)`).join('\n')}`

describePeer('a library that wraps our calls in a generic function', lacksPackage(), () => {
  let project = ''
  beforeAll(async () => {
    project = mkdtempSync(join(tmpdir(), 'lw-'))
    await installProject(project, [])
  }, BUILD_LIMIT_MS)
  afterAll(() => rmSync(project, { recursive: true, force: true }))

  // Each entry point gets a run of its own, because another import could load the types that it lacks.
  it.each(ENTRIES)('emits declarations for each call of %s that name only entry points', (entry) => {
    const calls = callsOf(createRequire(join(project, 'package.json'))(entry) as object)
    expect(calls).not.toEqual([])
    writeFileSync(join(project, 'library.mts'), libraryOf(entry, calls))
    const compiler = join(ROOT, 'node_modules/typescript-native/bin/tsc')
    const flags = ['--declaration', '--emitDeclarationOnly', '--strict', '--skipLibCheck', '--module', 'nodenext']
    const { stdout, status } = spawnSync(process.execPath, [compiler, ...flags, 'library.mts'], {
      cwd: project,
      encoding: 'utf8',
    })
    expect({ stdout, status }).toEqual({ stdout: '', status: 0 })
    const declarations = readFileSync(join(project, 'library.d.mts'), 'utf8')
    for (const call of calls) expect(declarations).toContain(`export declare const ${wrapperOf(call)}:`)
    expect(declarations).not.toContain('dist/')
  })
})
