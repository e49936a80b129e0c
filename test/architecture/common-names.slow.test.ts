import { execFile } from 'node:child_process'
import { symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { tempDir } from '../support/temp-dir.ts'
import { ROOT } from './repository.ts'

const SMALL = ['identity', 'raftlog', 'secrets', 'tokens']

it('a file that re-exports all four small packages and the stores has their common functions', async () => {
  const cwd = tempDir()
  symlinkSync(join(ROOT, 'node_modules'), join(cwd, 'node_modules'))
  writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }')
  const entries = [...SMALL.map((name) => `leastwise/${name}/node`), 'leastwise/stores', 'leastwise']
  writeFileSync(join(cwd, 'all.js'), entries.map((entry) => `export * from '${entry}'\n`).join(''))
  const program = `import { checkStore, createManualClock, generateUnlockKey, memoryStore, openCa, postgresStore } from './all.js'
    import { dangerouslyWriteSecretsToDisk, systemClock, systemDigest, systemRandom } from './all.js'
    await postgresStore({ query: () => [] }).read('ca', 0)
    await checkStore(memoryStore())
    const ca = await openCa({ store: memoryStore(), clock: createManualClock(), unlockKey: generateUnlockKey() })
    console.log(ca.trustBundle)
    await ca.close()`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], { cwd })
  expect(stdout).toContain('BEGIN CERTIFICATE')
}, 120_000)
