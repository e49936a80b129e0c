import { defineConfig } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { fromSources } from './vitest.config.ts'

// Node gets these conditions too. With `import` among them, `require` in the package pg would load an ES module.
const conditions = fromSources.ssr.resolve.conditions.filter((condition) => condition !== 'import')

/** The files that take about a minute or more. `scale` keeps both processors busy, so it does not run beside the demo. */
const LONGEST = [
  'etcd-orchestrator',
  'postgres-replicas',
  'docker-rotation',
  'etcd-roles',
  'docker-must-do',
  'etcd-host-api',
  'docker-join',
  'etcd-cluster',
  'scale',
]

/** A fresh clone has no durations, and Vitest then sorts by size. A small file that takes long would run last, alone. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files)
    const first = LONGEST.flatMap((name) => sorted.filter(({ moduleId }) => moduleId.endsWith(`/${name}.test.ts`)))
    return [...new Set([...first, ...sorted])]
  }
}

export default defineConfig({
  ...fromSources,
  ssr: { resolve: { conditions } },
  test: {
    include: ['test/peers/**/*.test.ts'],
    setupFiles: ['test/support/matchers.ts'],
    reporters: ['default', './tools/closing-line.mjs', './tools/skipped-peers.mjs'],
    // Node 20 parses the extra certificates at each start of a process, and no test needs them.
    env: { NODE_EXTRA_CA_CERTS: '' },
    // They mostly wait. With a third worker, the demo misses its deadlines on two processors.
    maxWorkers: 2,
    sequence: { sequencer: LongestFirst },
    testTimeout: 120_000,
    hookTimeout: 120_000,
  },
})
