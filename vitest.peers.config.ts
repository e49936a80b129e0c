import { defineConfig } from 'vitest/config'
import { fromSources } from './vitest.config.ts'

export default defineConfig({
  ...fromSources,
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
