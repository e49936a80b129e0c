import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { inPackages, pathsBelow } from '../architecture/repository.ts'
import { manifestOf, startRegistry } from '../support/image-registry.ts'
import { type Example, examplesInComments, examplesInPages, filesOfPage } from './examples.ts'

const ROOT = resolve(import.meta.dirname, '../..')

const BASE = join(ROOT, 'tsconfig.base.json')
const TSC = join(ROOT, 'node_modules/typescript-native/bin/tsc')

async function runInEmptyDirectory(file: string): Promise<void> {
  const before = process.cwd()
  const directory = mkdtempSync(join(tmpdir(), 'example-'))
  process.chdir(directory)
  try {
    await import(/* @vite-ignore */ pathToFileURL(file).href)
  } finally {
    process.chdir(before)
    rmSync(directory, { recursive: true, force: true })
  }
}

interface Side {
  /** The folders of the packages whose doc comments have the examples. */
  readonly folders: readonly string[]
  /** The pages whose `ts` blocks run alone. */
  readonly pages: readonly string[]
  /** The pages whose TypeScript files only have to compile. */
  readonly pagesInOrder: readonly string[]
  /** The calls that an example must show. */
  readonly calls: readonly string[]
  /** The sources whose example needs a peer, with the page whose test runs it. */
  readonly withPeers: Readonly<Record<string, string>>
}

/** Defines the tests that compile and run the examples of the SDK or of the manager. Returns the examples that run. */
export function describeExamples({ folders, pages, pagesInOrder, calls, withPeers }: Side): readonly Example[] {
  // Below `dist`, which every other tool already leaves alone, and inside the repository, so that imports resolve.
  const directory = join(ROOT, `test/dist/readme-blocks-${process.pid}`)
  const inPages = examplesInPages(ROOT, pages)
  const inComments = examplesInComments(ROOT, [...folders])
  const examples = [...inPages, ...inComments].map((example) => ({ ...example, file: join(directory, example.file) }))
  const pageFiles = pagesInOrder.flatMap((page) => filesOfPage(ROOT, page))
  const compiled = [...examples, ...pageFiles.map(({ file, text }) => ({ file: join(directory, file), text }))]
  const executed = examples.filter(({ flags }) => !flags.includes('no-run'))
  const withRegistry = examples.filter(({ flags }) => flags.join(' ') === 'no-run needs a registry')

  beforeAll(() => {
    rmSync(directory, { recursive: true, force: true })
    mkdirSync(directory, { recursive: true })
    // `export {}` makes each block a module, also one that imports nothing.
    for (const { file, text } of compiled) {
      mkdirSync(dirname(file), { recursive: true })
      writeFileSync(file, `${text}\nexport {}\n`)
    }
  })

  afterAll(() => {
    rmSync(directory, { recursive: true, force: true })
  })

  describe('the examples in the manual and in doc comments', () => {
    it.each(calls)('a doc comment has an example of %s', (call) => {
      const lines = inComments.flatMap(({ text }) => text.split('\n')).filter((line) => !line.includes('leastwise.'))
      expect(lines.some((line) => line.includes(`${call}(`) && !line.includes('joining'))).toBe(true)
    })

    it.each(pages.filter((page) => /(packages|blocks)\//.test(page)))(
      '%s has at least one that is executed',
      (page) => {
        expect(executed.map((example) => example.page)).toContain(page)
      },
    )

    it.each(executed)('$title runs in an empty directory', async ({ file }) => {
      await runInEmptyDirectory(file)
    })

    it.each(withRegistry)('$title runs with a registry on this machine', async ({ file }) => {
      const { host, requests } = await startRegistry({ 1: manifestOf(1), 10: manifestOf(10) })
      writeFileSync(file, readFileSync(file, 'utf8').replaceAll('registry.example', host))
      await runInEmptyDirectory(file)
      expect(requests).not.toEqual([])
    })

    it('each program of a doc comment runs here, or with its peer', () => {
      const run = [...executed, ...withRegistry]
      const sources = folders.flatMap(pathsBelow).filter((path) => /^[^/]+\/src\/.+\.ts$/.test(path))
      const left = sources.filter((path) => {
        const programs = readFileSync(join(ROOT, inPackages(path)), 'utf8').match(/@example(?![\s*]+```json)/g) ?? []
        return programs.length > run.filter(({ page }) => page === inPackages(path)).length
      })
      expect(left.sort()).toEqual(Object.keys(withPeers))
      for (const page of Object.values(withPeers))
        expect(readFileSync(join(ROOT, page), 'utf8')).toContain('run_example')
    })

    it('all compile', () => {
      const options = {
        ...{ noEmit: true, composite: false, isolatedDeclarations: false, declaration: false, declarationMap: false },
        ...{ sourceMap: false, rewriteRelativeImportExtensions: false, noUnusedLocals: false, skipLibCheck: true },
        ...{ types: ['node'], lib: ['es2023', 'esnext.disposable', 'dom'] },
        // The built declarations, as a user gets them. The sources would all be checked again.
        customConditions: [],
        allowImportingTsExtensions: true,
        noPropertyAccessFromIndexSignature: false,
      }
      const project = join(directory, 'tsconfig.json')
      const files = compiled.map(({ file }) => file)
      writeFileSync(project, JSON.stringify({ extends: BASE, compilerOptions: options, files }))
      const done = spawnSync(process.execPath, [TSC, '-p', project, '--pretty', 'false', '--listFiles'], {
        cwd: directory,
        encoding: 'utf8',
        maxBuffer: 64 << 20,
      })
      const lines = done.stdout.split('\n')
      for (const file of files) expect(lines, done.stderr).toContain(file)
      // Only the blocks themselves, and the project: the packages have their own check.
      expect(lines.filter((line) => /^([^/.]+\.ts\(.*|docs\/.*|tsconfig.*)?error TS/.test(line))).toEqual([])
    })
  })
  return executed
}
