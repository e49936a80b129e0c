// The trials that `npm run pins` generates.
import { availableParallelism } from 'node:os'
import { defineConfig } from 'vitest/config'
import { switchChecks } from './tools/pins-switches.mjs'
import { fromSources } from './vitest.config.ts'

export default defineConfig({
  ...fromSources,
  plugins: [...fromSources.plugins, switchChecks],
  test: {
    setupFiles: ['test/support/matchers.ts', 'test/support/seeded-laws.ts'],
    reporters: ['minimal'],
    env: { NODE_EXTRA_CA_CERTS: '' },
    isolate: false,
    // A single worker gets all files at once, so its crash would lose the rest.
    maxWorkers: Math.max(2, availableParallelism()),
    // A test often waits in vain while a check is off. A test that needs more time than this pins nothing.
    testTimeout: 40_000,
    hookTimeout: 40_000,
    expect: { poll: { timeout: 20_000 } },
  },
})
