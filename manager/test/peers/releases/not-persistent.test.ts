// Only the installed package shows that the bundler has left the check of `NODE_ENV` in place.
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../../../../test/peers/support/user-project.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

/** Starts once in each directory that its arguments name, and prints the warnings of each start. */
const PROGRAM = `import { setImmediate } from 'node:timers/promises'
import { openManager } from 'leastwise'
import { openCa } from 'leastwise/identity/node'

const [kind, ...directories] = process.argv.slice(2)
process.on('warning', ({ code, message }) => code === 'LEASTWISE_NOT_PERSISTENT' && console.log(message))
const open = kind === 'ca' ? openCa : (options) => openManager({ ...options, listen: '127.0.0.1:0' })
for (const directory of directories) {
  await (await open({ directory, unlockKey: process.env.UNLOCK_KEY })).close()
  await setImmediate()
}`

/** Builds the file systems of a container in the present directory: a layer, and a volume in it. */
const CONTAINER = `set -e
mount -t tmpfs disk "$PWD"
cd "$PWD"
mkdir image upper work root
mount -t overlay -o lowerdir=image,upperdir=upper,workdir=work layer root
cd root
mkdir -p tmp volume .next/volume
mkdir -m 700 .next/data
mount -t tmpfs -o mode=700 volume volume
mount -t tmpfs -o mode=700 volume .next/volume
export TMPDIR="$PWD/tmp"
NODE_ENV=development "$@" development
export NODE_ENV=production
"$@" development volume/data .next/volume tmp/data new .next/data`

describePeer('the installed package in a container', lacksPackage() ?? needs('root', 'unshare'), () => {
  let project = ''
  beforeAll(async () => {
    project = mkdtempSync(join(tmpdir(), 'lw-'))
    await installProject(project, [])
    writeFileSync(join(project, 'start.mjs'), PROGRAM)
  }, BUILD_LIMIT_MS)
  afterAll(() => rmSync(project, { recursive: true, force: true }))

  it.each(['ca', 'manager'])('warns only of a %s that the next container or build would lose', async (kind) => {
    const start = [process.execPath, join(project, 'start.mjs'), kind]
    const options = { cwd: tempDir(), env: { ...process.env, UNLOCK_KEY: `SWMKEY-1-${'A'.repeat(43)}` } }
    const words = ['--mount', 'sh', '-c', CONTAINER, 'sh', ...start]
    const { stdout } = await promisify(execFile)(program('unshare'), words, options)
    expect(stdout.trimEnd().split('\n')).toEqual([
      expect.stringContaining('/root/new is on no volume'),
      expect.stringContaining('/root/.next/data lies in .next'),
    ])
  })
})
