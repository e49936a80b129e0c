import { defineConfig } from 'vitest/config'
import { fromSources } from './vitest.config.ts'

// Node gets these conditions too. With `import` among them, `require` in the package pg would load an ES module.
const conditions = fromSources.ssr.resolve.conditions.filter((condition) => condition !== 'import')

export default defineConfig({
  ...fromSources,
  ssr: { resolve: { conditions } },
  test: {
    include: ['test/peers/**/*.test.ts'],
    setupFiles: ['test/support/matchers.ts'],
    reporters: ['default', './tools/closing-line.mjs', './tools/skipped-peers.mjs'],
    // Node 20 parses the extra certificates at each start of a process, and no test needs them.
    env: { NODE_EXTRA_CA_CERTS: '' },
    // They mostly wait.
    maxWorkers: 2,
    testTimeout: 120_000,
    hookTimeout: 120_000,
  },
})
