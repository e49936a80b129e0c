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
import { extractFormerSources, lacksFormerSources } from '../../../../test/peers/support/former-release.ts'
import { freePort } from '../../../../test/peers/support/free-port.ts'
import { describePeer } from '../../../../test/peers/support/needs.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../../../../test/peers/support/user-project.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

/** One process runs all programs of the manual, each in an empty directory. It prints those that fail. */
const RUN_EACH = `for (const file of process.argv.slice(2)) {
    process.chdir((await import('node:fs')).mkdtempSync(import.meta.dirname + '/run-'))
    await import('./manual/' + file).catch((error) => console.log('FAILED', file, error.message))
  }
  console.log('ENDED')
  process.exit()`

/** The SDK and the manager each have their packages, and a list of the pages whose programs run. */
const PACKAGE_FOLDERS = ['packages', 'manager/packages']
const PAGE_LISTS = ['test/docs/executed.ts', 'manager/test/docs/executed.ts']

const lacks = lacksFormerSources() ?? lacksPackage()
// A skipped check would let each break pass.
if (lacks !== null && process.env['CI'] !== undefined)
  throw new Error(`the promise to programs cannot be checked: ${lacks}`)

describePeer('the programs of the last release, with the new tarball', lacks, () => {
  let project = ''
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
    await installProject(project, [types])
    symlinkSync(join(ROOT, 'node_modules'), join(outer, 'node_modules'))
    // Without the release's manifest, in which `leastwise` would name the release itself.
    extractFormerSources(
      project,
      'README.md',
      'docs',
      'blocks',
      'examples',
      'manager/docs',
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

  it('each program of its manual and its doc comments compiles and runs', { timeout: BUILD_LIMIT_MS }, async () => {
    expect(compile('manual')).toBe('')
    const files = examples.filter(({ flags }) => !flags.includes('no-run')).map(({ file }) => file.replace(/ts$/, 'js'))
    expect(files.length).toBeGreaterThan(100)
    writeFileSync(join(project, 'run-each.js'), RUN_EACH)
    const printed = await run(project, 'run-each.js', ...files)
    expect(printed.match(/^(FAILED.*|ENDED)$/gm)).toEqual(['ENDED'])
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

  it('its examples of orchestrators compile, and that of the pure functions passes its tests', async () => {
    for (const name of ['job-runner', 'own-transport']) expect(compile(`examples/${name}`), name).toBe('')
    const folder = join(project, 'examples/pure')
    const tests = readdirSync(folder).filter((name) => name.endsWith('.test.mjs'))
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
