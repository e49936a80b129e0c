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

/** Node loads what is built by itself. That is quick, also anew for each file. */
export const fromBuild = { server: { deps: { external: [/\/packages\/[a-z-]+\/dist\//] } } }

/** Whether a test file needs its own modules: it starts processes of the orchestrator, or it mocks a module. */
const needsIsolation = (path: string): boolean => /\/cluster-processes\.ts'|vi\.mock\(/.test(readFileSync(path, 'utf8'))

/** Long calculations, which say the same on every version of Node. They have no deadlines: CI runs them at a low priority. */
const LONG = [
  'test/scenario/year.test.ts',
  'test/raftlog/damaged-directories.test.ts',
  'test/raftlog/io-errors.test.ts',
  'test/raftlog/raft-crash-points.test.ts',
  'test/raftlog/crash-points.test.ts',
  'test/tokens/registry.laws.test.ts',
]

/** Long tests that have deadlines or measure time. */
const TIMED = ['test/swarm/million-evictions.test.ts', 'test/swarm/http2/fuzz.test.ts']

/**
 * Quick tests that calculate for a second or more, with the same result on every version of Node. A test belongs here
 * only if it tests nothing that uses sockets, disks or threads, and measures neither time nor memory. `npm test` runs
 * them. CI sets `ONLY_PER_VERSION` for the other versions, which leaves them out.
 */
const SAME_ON_EACH_VERSION = [
  'test/architecture/arrows.test.ts',
  'test/cluster/api/node-leave.test.ts',
  'test/cluster/manager/ca/issuers.test.ts',
  'test/cluster/manager/log/admission.test.ts',
  'test/cluster/manager/log/shared-store.test.ts',
  'test/cluster/manager/nodes/temporary-nodes.test.ts',
  'test/cluster/manager/operations/lists.test.ts',
  'test/cluster/manager/secrets/grants.test.ts',
  'test/cluster/manager/secrets/secrets-from-sources.test.ts',
  'test/cluster/manager/services/moving-copies.test.ts',
  'test/cluster/manager/services/service-secrets.test.ts',
  'test/cluster/manager/state/cluster-state.laws.test.ts',
  'test/cluster/manager/state/stored-size.test.ts',
  'test/cluster/manager/state/stored-size.laws.test.ts',
  'test/cluster/manager/state/task-list.test.ts',
  'test/cluster/manager/tasks/tasks-at-scale.test.ts',
  'test/cluster/worker/output/output-store.test.ts',
  'test/identity/eviction.test.ts',
  'test/identity/eviction.laws.test.ts',
  'test/identity/membership.test.ts',
  'test/identity/membership.laws.test.ts',
  'test/identity/renewal.test.ts',
  'test/identity/renewal-crash.test.ts',
  'test/identity/rotation-roster.laws.test.ts',
  'test/identity/rotation.laws.test.ts',
  'test/identity/wheel.laws.test.ts',
  'test/model/host-api.test.ts',
  'test/raftlog-etcd/concurrency.laws.test.ts',
  'test/raftlog-etcd/key-races.laws.test.ts',
  'test/raftlog-etcd/membership.test.ts',
  'test/raftlog/anchor-crash-points.test.ts',
  'test/raftlog/anchor.laws.test.ts',
  'test/raftlog/keepers-shares.laws.test.ts',
  'test/raftlog/model.laws.test.ts',
  'test/raftlog/read-ahead.test.ts',
  'test/raftlog/rotation.test.ts',
  'test/raftlog/splice.test.ts',
  'test/raftlog/tools-repair.test.ts',
  'test/raftlog/written-over.test.ts',
  'test/secrets/template.laws.test.ts',
  'test/tokens/leak-scanner.laws.test.ts',
  'test/tokens/registry.test.ts',
]
const leftOut = process.env.ONLY_PER_VERSION === undefined ? [] : SAME_ON_EACH_VERSION

/** Begins with the longest, so that the last of them does not keep one processor busy while the others wait. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files)
    const of = (name: string): TestSpecification[] => sorted.filter(({ project }) => project.name === name)
    // A fresh clone has no durations, and Vitest then sorts by size. Many of these files are small.
    const early = of('quick').filter(({ moduleId }) => SAME_ON_EACH_VERSION.some((path) => moduleId.endsWith(path)))
    return [...new Set([...of('long'), ...of('timed'), ...of('slow'), ...early, ...of('quick')])]
  }
}

const all = readdirSync(join(import.meta.dirname, 'test'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.test.ts') && !name.startsWith('peers/'))
  .map((name) => `test/${name}`)
const slow = all.filter((path) => needsIsolation(join(import.meta.dirname, path)))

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
      // Their processes run what is built, and so they load the same.
      { extends: true, test: { name: 'slow', include: slow, ...fromBuild } },
      // Loading the packages anew for each file would take longer than the tests.
      {
        extends: true,
        ...fromSources,
        test: {
          name: 'quick',
          include: ['test/**/*.test.ts'],
          setupFiles: ['test/support/seeded-laws.ts'],
          exclude: ['test/peers/**', '**/node_modules/**', '**/dist/**', ...slow, ...LONG, ...TIMED, ...leftOut],
          isolate: false,
        },
      },
      ...Object.entries({ long: LONG, timed: TIMED }).map(([name, include]) => ({
        extends: true as const,
        ...fromSources,
        test: { name, include, setupFiles: ['test/support/seeded-laws.ts'] },
      })),
    ],
  },
})
