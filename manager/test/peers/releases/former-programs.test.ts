import { execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { ROOT, readManifest } from '../../../../test/architecture/repository.ts'
import { blocks } from '../../../../test/docs/blocks.ts'
import { type Example, examplesInComments, examplesInPages } from '../../../../test/docs/examples.ts'
import {
  extractFormerSources,
  formerRelease,
  lacksFormerSources,
} from '../../../../test/peers/support/former-release.ts'
import { freePort } from '../../../../test/peers/support/free-port.ts'
import { describePeer } from '../../../../test/peers/support/needs.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../../../../test/peers/support/user-project.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { findTypeBreaks } from '../support/type-breaks.ts'

/** One process runs all programs of the manual, each in an empty directory. It prints those that fail. */
const RUN_EACH = `for (const file of process.argv.slice(2)) {
    process.chdir((await import('node:fs')).mkdtempSync(import.meta.dirname + '/run-'))
    await import('./manual/' + file).catch((error) => console.log('FAILED', file, error.message))
  }
  console.log('ENDED')
  process.exit()`

/** Mocks of calls that have a wider overload. They take only the parameters of the released signature. */
const MOCKS = `import { parseCsr, verifyPeer } from 'leastwise/identity'
  import { exportPrivateKey } from 'leastwise/identity/node'
  import { deliver, secretCatalogue, type SecretCatalogueCommand } from 'leastwise/secrets'
  import { parseJoinToken } from 'leastwise/tokens'
  export const calls = { parseCsr, verifyPeer, exportPrivateKey, deliver, secretCatalogue, parseJoinToken }
  export const mocks: typeof calls = {
    parseCsr: (input) => parseCsr(input),
    verifyPeer: (...given: Parameters<typeof verifyPeer>) => verifyPeer(...given),
    exportPrivateKey: () => new Uint8Array(),
    deliver: (...given: Parameters<typeof deliver>) => deliver(...given),
    secretCatalogue: { ...secretCatalogue, decide: (_state, _command: SecretCatalogueCommand) => [] },
    parseJoinToken: (text: string) => parseJoinToken(text.trim()),
  }
  export const wrapped: typeof verifyPeer = (chain, options) => verifyPeer(chain, { ...options, roots: [] })
  for (const parse of [parseCsr, parseJoinToken]) parse('')
  // @ts-expect-error A call still refuses other types.
  parseCsr(1)`

/** The SDK and the manager each have their packages, and a list of the pages whose programs run. */
const PACKAGE_FOLDERS = ['packages', 'manager/packages']
const PAGE_LISTS = ['test/docs/executed.ts', 'manager/test/docs/executed.ts']

const lacks = lacksFormerSources() ?? lacksPackage()
// A skipped check would let each break pass.
if (lacks !== null && process.env['CI'] !== undefined)
  throw new Error(`the promise to programs cannot be checked: ${lacks}`)

describePeer('the programs of the last release, with the new tarball', lacks, () => {
  let project = ''
  /** The directories of the two installed packages. */
  let [former, present] = ['', '']
  let examples: readonly Example[] = []

  const run = async (cwd: string, ...args: readonly string[]): Promise<string> =>
    (await promisify(execFile)(process.execPath, args, { cwd, timeout: BUILD_LIMIT_MS })).stdout

  /** Returns the compiler's errors. */
  const compile = (folder: string): string =>
    spawnSync(process.execPath, [join(ROOT, 'node_modules/typescript-native/bin/tsc'), '-p', folder], {
      cwd: project,
      encoding: 'utf8',
    }).stdout

  beforeAll(async () => {
    // The programs find the tarball in the inner `node_modules`, and other libraries in the outer one.
    const outer = mkdtempSync(join(tmpdir(), 'lw-'))
    project = join(outer, 'project')
    const types = `@types/node@${readManifest().devDependencies!['@types/node']}`
    await installProject(project, [types, `former@file:${await formerRelease()}`])
    former = join(project, 'node_modules/former')
    present = join(project, 'node_modules/leastwise')
    symlinkSync(join(ROOT, 'node_modules'), join(outer, 'node_modules'))
    // Without the release's manifest, in which `leastwise` would name the release itself.
    extractFormerSources(
      project,
      'README.md',
      'docs',
      'examples',
      'manager/examples',
      ...PACKAGE_FOLDERS,
      ...PAGE_LISTS,
    )
    const pages = [...PAGE_LISTS.flatMap(pagesListedIn), ...PACKAGE_FOLDERS.flatMap(readmesIn)]
    examples = [...examplesInPages(project, pages), ...examplesInComments(project)]
    mkdirSync(join(project, 'manual'))
    for (const { file, text } of examples) writeFileSync(join(project, 'manual', file), `${asUser(text)}\nexport {}\n`)
    const compilerOptions = { strict: true, exactOptionalPropertyTypes: true, skipLibCheck: true, types: ['node'] }
    const target = { target: 'es2023', module: 'nodenext', lib: ['es2023', 'esnext.disposable', 'dom'] }
    writeFileSync(
      join(project, 'manual/tsconfig.json'),
      JSON.stringify({ compilerOptions: { ...compilerOptions, ...target } }),
    )
  }, 2 * BUILD_LIMIT_MS)
  afterAll(() => {
    if (project !== '') rmSync(join(project, '..'), { recursive: true, force: true })
  })

  function pagesListedIn(file: string): readonly string[] {
    const list = /\bts: \[([^\]]+)\]/.exec(readFileSync(join(project, file), 'utf8'))![1]!
    return [...list.matchAll(/'([^']+)'/g)].map(([, page]) => page!)
  }

  const readmesIn = (folder: string): readonly string[] =>
    readdirSync(join(project, folder))
      .map((name) => `${folder}/${name}/README.md`)
      .filter((page) => existsSync(join(project, page)))
  const asUser = (text: string): string =>
    text.replaceAll("from '@leastwise/cluster", "from 'leastwise").replaceAll("from '@leastwise/", "from 'leastwise/")

  async function listSurface(directory: string): Promise<readonly string[]> {
    const file = join(tempDir(), 'surface')
    await run(tempDir(), join(import.meta.dirname, '../support/list-surface.mjs'), directory, file)
    return readFileSync(file, 'utf8').split('\n')
  }

  function declarationsOf(directory: string): ReadonlyMap<string, string> {
    const { exports } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as {
      exports: Record<string, { types?: string }>
    }
    const entries = Object.entries(exports)
    return new Map(
      entries.flatMap(([entry, { types }]) => (types === undefined ? [] : [[entry, join(directory, types)]])),
    )
  }

  it('each of its exports, error codes, commands and flags still exists', async () => {
    const had = await listSurface(former)
    expect(had).toContain('./identity/node exports openCa: function')
    expect(had).toContain('IDENTITY_ERROR_CODES has NODE_EVICTED')
    expect(had).toContain('leastwise secret create --zone: repeated')
    expect(had).toContain('leastwise-log repair --salvage: string')
    const has = new Set(await listSurface(present))
    expect(had.filter((line) => !has.has(line))).toEqual([])
  })

  it('each of its types still accepts and returns what it did', { timeout: BUILD_LIMIT_MS }, () => {
    const [had, has] = [declarationsOf(former), declarationsOf(present)]
    expect([...has.keys()]).toEqual(expect.arrayContaining(['./identity', ...had.keys()]))
    const entries = [...had].map(([entry, file]) => [entry, [file, has.get(entry)!]] as const)
    expect(findTypeBreaks(Object.fromEntries(entries))).toEqual([])
  })

  it('each program of its manual and its doc comments compiles and runs', { timeout: BUILD_LIMIT_MS }, async () => {
    expect(compile('manual')).toBe('')
    const files = examples.filter(({ flags }) => !flags.includes('no-run')).map(({ file }) => file.replace(/ts$/, 'js'))
    expect(files.length).toBeGreaterThan(100)
    writeFileSync(join(project, 'run-each.js'), RUN_EACH)
    const printed = await run(project, 'run-each.js', ...files)
    expect(printed.match(/^(FAILED.*|ENDED)$/gm)).toEqual(['ENDED'])
  })

  it('mocks with the released parameters compile, also with declarations', () => {
    const compilerOptions = { strict: true, declaration: true, skipLibCheck: true, module: 'nodenext', types: ['node'] }
    mkdirSync(join(project, 'mocks'))
    writeFileSync(join(project, 'mocks/mocks.ts'), MOCKS)
    writeFileSync(join(project, 'mocks/tsconfig.json'), JSON.stringify({ compilerOptions }))
    expect(compile('mocks')).toBe('')
  })

  it('the server and the worker of its README run', async () => {
    const programs = blocks(readFileSync(join(project, 'README.md'), 'utf8')).filter(
      ({ language, flags }) => language === 'js' && flags[0] !== 'no-run',
    )
    expect(programs.map(({ flags }) => flags[0])).toEqual(['server.mjs', 'worker.mjs'])
    // The README's port may be taken on this machine.
    const port = String(await freePort())
    for (const { flags, text } of programs) writeFileSync(join(project, flags[0]!), text.replaceAll('8443', port))
    const cwd = tempDir()
    const server = spawn(process.execPath, [join(project, 'server.mjs')], { cwd, stdio: ['ignore', 'pipe', 'inherit'] })
    onTestFinished(() => void server.kill())
    expect(String(await once(server.stdout, 'data'))).toBe('ready\n')
    expect(await run(cwd, join(project, 'worker.mjs'))).toBe('bill has read 4242\nevicted\n')
  })

  it('its example programs run', { timeout: BUILD_LIMIT_MS }, async () => {
    const folder = join(project, 'manager/examples/programs')
    const files = readdirSync(folder).filter((name) => name.endsWith('.mjs'))
    expect(files).not.toEqual([])
    for (const file of files) await run(folder, ...(file.includes('.test.') ? ['--test', file] : [file, tempDir()]))
  })

  it('its example of an orchestrator compiles, runs, and passes its tests', async () => {
    const folder = join(project, 'examples/own-orchestrator')
    expect(compile(folder)).toBe('')
    const tests = readdirSync(folder).filter((name) => name.endsWith('.test.js'))
    expect(tests).not.toEqual([])
    expect(await run(folder, '--test', '--test-reporter=tap', ...tests)).toMatch(/^# fail 0$/m)
  })

  it('a tarball that has lost an option fails this check', () => {
    const dist = join(project, 'node_modules/leastwise/dist')
    for (const name of readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter((each) =>
      each.endsWith('.d.ts'),
    )) {
      const text = readFileSync(join(dist, name), 'utf8')
      writeFileSync(join(dist, name), text.replaceAll('readonly zones?:', 'readonly renamed?:'))
      onTestFinished(() => writeFileSync(join(dist, name), text))
    }
    expect(compile('manual')).toMatch(/error TS\d+: .*'zones' does not exist/)
  })
})

it('the comparison of types reports each kind of break, and no compatible change', () => {
  const breaks = {
    narrowParameter: ['(a: string | Uint8Array) => void', '(a: string) => void'],
    narrowMethod: ['() => Promise<{ put(a: string): void }>', "() => Promise<{ put(a: 'b'): void }>"],
    mutableList: ['(a: readonly string[]) => void', '(a: string[]) => void'],
    lostOption: ['(a: { b?: 1; c?: 1 }) => void', '(a: { b?: 1 }) => void'],
    requiredOption: ['(a: { b?: 1 }) => void', '(a: { b?: 1; c: 1 }) => void'],
    moreArguments: ['() => void', '(a: 1) => void'],
    lostOverload: ['{ (a: 1): void; (a: 2): void }', '(a: 2) => void'],
    optionalResult: ['() => { a: string }', '() => { a?: string }'],
    lostCode: ["() => 'A' | 'B'", "() => 'A'"],
    poorerCallback: ['(on: (a: { b: 1; c: 1 }) => void) => void', '(on: (a: { b: 1 }) => void) => void'],
    narrowGeneric: ['<T>(a: T) => T', '<T extends string>(a: T) => T'],
  }
  const compatible = {
    wider: ['(a: string, b: { c: 1 }) => void', '(a: string | 1, b?: { c?: 1; d?: 1 }, e?: 1) => 1'],
    richer: ["() => { a?: 'A' }", "() => { a: 'A' | 'B'; b: 1 }"],
    moreCodes: ["readonly ['B']", "readonly ['A', 'B']"],
  }
  const declare = (side: number): string => {
    const file = join(tempDir(), 'index.d.ts')
    const rows = Object.entries({ ...breaks, ...compatible })
    writeFileSync(file, rows.map(([name, types]) => `export declare const ${name}: ${types[side]}`).join('\n'))
    return file
  }
  const found = findTypeBreaks({ '.': [declare(0), declare(1)] })
  expect(found.map((line) => /\w+/.exec(line)![0])).toEqual(Object.keys(breaks))
})
