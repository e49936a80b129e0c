import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { requires } from '../../../../support/probes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { MOUNT_IMPORTS } from './mount-imports.ts'

const UNSHARE = ['--mount', '--propagation', 'private']

/**
 * This script runs in its own mount namespace. It delivers secrets, and mounts something else over one of their paths.
 * Then it delivers other secrets, and withdraws them. It prints the outcome of each step, and whether the mounted files
 * have changed.
 */
const SCRIPT = `
import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
${MOUNT_IMPORTS}
const { signal } = new AbortController()
const sh = (script, ...args) => execFileSync('sh', ['-euc', script, 'sh', ...args], { encoding: 'utf8' })
const filesOf = (text) => ['a', 'b'].map((name) => ({ name, uid: null, gid: null, mode: 0o400, value: new Secret(Buffer.from(text)) }))
const owner = { uid: null, gid: null, mode: 0o500 }
const outcomes = {}
for (const [name, change] of Object.entries({
  unmounted: 'umount -l "$1"',
  root: 'mount --bind "$2" "$1/root"',
  task: 'mount --bind "$2/t1" "$1/root/t1"',
  set: 'mount --bind "$2/t1/..1" "$1/root/t1/..1"',
  file: 'mount --bind "$2/t1/..1/a" "$1/root/t1/..1/a"',
})) {
  const [memory, other] = ['memory', 'other'].map((part) => join(process.argv[2], name, part))
  for (const path of [memory, other]) mkdirSync(path, { recursive: true })
  // What lies below has the same names.
  mkdirSync(join(memory, 'root'), { mode: 0o700 })
  sh('mount -t tmpfs -o mode=0755 tmpfs "$1"', memory)
  const mount = openTmpfsMount(join(memory, 'root'))
  const steps = {}
  const step = async (what, act) => {
    steps[what] = await act().then(() => 'done', ({ code }) => code)
  }
  const listed = () => sh('cd "$1"; find . -printf "%p %m %s %l\\\\n" | sort; grep -r . . || true', other)
  await mount.place('t1', owner, filesOf('first'), { signal, exchangeable: true })
  sh('cp -a "$1/root/." "$2"', memory, other)
  const before = listed()
  sh(change, memory, other)
  let wipeFormer = async () => undefined
  await step('exchange', async () => {
    wipeFormer = await mount.exchange('t1', filesOf('second'), { signal })
  })
  await step('wipe', async () => await wipeFormer())
  await step('place', async () => await mount.place('t2', owner, filesOf('third'), { signal }))
  await step('withdraw', async () => await mount.withdraw('t1'))
  outcomes[name] = { ...steps, isUntouched: listed() === before }
}
console.log(JSON.stringify(outcomes))
`

it(
  'a mount writes and wipes nothing outside its verified tmpfs, whatever is mounted over it later',
  requires('mount'),
  () => {
    const directory = tempDir()
    writeFileSync(join(directory, 'main.mjs'), SCRIPT)
    const { stdout, stderr } = spawnSync(
      'unshare',
      [...UNSHARE, process.execPath, join(directory, 'main.mjs'), tempDir()],
      { encoding: 'utf8' },
    )
    expect(stderr).toBe('')
    const done = { exchange: 'done', wipe: 'done', place: 'done', withdraw: 'done', isUntouched: true }
    const refused = 'MOUNT_FAILED'
    expect(JSON.parse(stdout)).toEqual({
      unmounted: done,
      root: done,
      task: { ...done, exchange: refused, withdraw: refused },
      set: { ...done, wipe: refused, withdraw: refused },
      file: { ...done, wipe: refused, withdraw: refused },
    })
  },
)
