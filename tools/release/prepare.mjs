// npm runs this after `npm install` in a clone, and when a user installs from a git URL. It builds the package
// `leastwise`. That package contains the manager, so a copy without the folder `manager` builds only the SDK.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { HAS_MANAGER } from '../packages.mjs'

const flags = HAS_MANAGER ? ['manager/examples'] : ['--sdk', 'examples']
const { status } = spawnSync(process.execPath, [join(import.meta.dirname, '../setup.mjs'), ...flags], {
  stdio: 'inherit',
})
process.exitCode = status ?? 1
