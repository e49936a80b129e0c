import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { defineConfig, type Plugin } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'

const conditions = ['@leastwise/source', 'import', 'module', 'node', 'default']

/**
 * Vite makes each export a getter, and each re-export another one. That costs a tenth of the time of the tests.
 * The exports of the packages are constants, so a module can replace its getters by their values once it has run.
 */
const constantExports: Plugin = {
  name: 'constant-exports',
  enforce: 'post',
  transform: (code, path) =>
    /\/packages\/[a-z-]+\/src\/.+\.ts$/.test(path) && !/^export let /m.test(code)
      ? {
          code: `${code}
            for (const [name, value] of Object.entries(__vite_ssr_exports__))
              Object.defineProperty(__vite_ssr_exports__, name, { value })`,
          map: null,
        }
      : null,
}

export const fromSources = { resolve: { conditions }, ssr: { resolve: { conditions } }, plugins: [constantExports] }

/** Tests that start processes of the orchestrator take most of the time, which they wait. Those with mocked modules want these for themselves. */
const isApart = (path: string): boolean => /\/cluster-processes\.ts'|vi\.mock\(/.test(readFileSync(path, 'utf8'))

/** Long calculations, which say the same on every version of Node. */
const LONG = [
  'test/scenario/year.test.ts',
  'test/raftlog/damaged-directories.test.ts',
  'test/raftlog/io-errors.test.ts',
  'test/swarm/million-evictions.test.ts',
  'test/raftlog/raft-crash-points.test.ts',
  'test/raftlog/crash-points.test.ts',
  'test/tokens/registry.laws.test.ts',
  'test/swarm/http2/fuzz.test.ts',
]

/** Begins with the longest, so that the last of them does not keep one processor busy while the others wait. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files)
    const of = (name: string): TestSpecification[] => sorted.filter(({ project }) => project.name === name)
    return [...of('long'), ...of('slow'), ...of('quick')]
  }
}

const all = readdirSync(join(import.meta.dirname, 'test'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.test.ts') && !name.startsWith('peers/'))
  .map((name) => `test/${name}`)
const slow = all.filter((path) => isApart(join(import.meta.dirname, path)))

export default defineConfig({
  test: {
    setupFiles: ['test/support/matchers.ts'],
    reporters: ['default', './tools/closing-line.mjs'],
    // Node 20 parses the extra certificates at each start of a process, and no test needs them.
    env: { NODE_EXTRA_CA_CERTS: '' },
    testTimeout: 120_000,
    maxWorkers: 4,
    hookTimeout: 120_000,
    sequence: { sequencer: LongestFirst },
    projects: [
      // Their processes run what is built, and so they load the same: that is quick, also anew for each file.
      {
        extends: true,
        test: {
          name: 'slow',
          include: slow,
          server: { deps: { external: [/\/packages\/[a-z-]+\/dist\//] } },
        },
      },
      // Loading the packages anew for each file would take longer than the tests.
      {
        extends: true,
        ...fromSources,
        test: {
          name: 'quick',
          include: ['test/**/*.test.ts'],
          setupFiles: ['test/support/seeded-laws.ts'],
          exclude: ['test/peers/**', '**/node_modules/**', '**/dist/**', ...slow, ...LONG],
          isolate: false,
        },
      },
      {
        extends: true,
        ...fromSources,
        test: { name: 'long', include: LONG, setupFiles: ['test/support/seeded-laws.ts'] },
      },
    ],
  },
})
