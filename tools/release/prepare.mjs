// npm runs this after `npm install` in a clone, and when a user installs from a git URL. It builds the package
// `leastwise`. That package contains the manager, so a copy without the folder `manager` builds only the SDK.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { HAS_MANAGER } from '../packages.mjs'

function run(script, ...args) {
  const { status } = spawnSync(process.execPath, [join(import.meta.dirname, script), ...args], { stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}

if (HAS_MANAGER) {
  run('../setup.mjs', 'manager/examples')
  run('whole.mjs')
} else {
  run('../setup.mjs', '--sdk', 'examples')
}
