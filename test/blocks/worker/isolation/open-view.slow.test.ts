import { execFileSync } from 'node:child_process'
import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { openView } from '../../../../blocks/worker/src/isolation/open-view.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

/** It needs each escape of fstab(5). */
const DIRECTORY = 'a b\t#\\040\nc'

/** Runs `prepare` on a machine with its own mounts, and then `task` in the view. Both get `DIRECTORY` as `$1`. */
function runInView(prepare: string, hidden: string, task: string): string {
  const top = realpathSync(tempDir())
  const [directory, deliveryRoot] = [join(top, DIRECTORY), join(top, 'tasks')]
  const source = join(deliveryRoot, 'own')
  for (const path of [directory, source]) mkdirSync(path, { recursive: true })
  writeFileSync(join(directory, 'key'), '')
  symlinkSync(directory, join(top, 'link'))
  const { text, args } = openView(
    { mount: 'mount', command: 'sh', deliveryRoot, source, place: '/run/secrets', hide: [join(top, hidden)] },
    // A machine may lack a temporary directory, as a small container lacks `/var/tmp`.
    { user: { uid: 54_321, gid: 54_322 }, home: join(deliveryRoot, 'home'), covered: [join(top, 'absent')] },
  )
  const setUp = `mount -n -t tmpfs tmpfs /run; mount -n -t tmpfs tmpfs tasks; mkdir tasks/own tasks/other
    ${prepare}; echo 'the key' >"$1/key"; shift; exec "$@"`
  const machine = ['--mount', 'sh', '-ec', setUp, 'sh', directory]
  const view = ['unshare', '--mount', '--pid', '--fork', '--mount-proc', 'sh', '-c', text, 'sh', ...args]
  const command = [...machine, ...view, 'sh', '-c', task, 'sh', directory]
  return execFileSync('unshare', command, { cwd: top, encoding: 'utf8', env: { ...process.env, LC_ALL: 'C' } })
}

describe('the open view', requires('mount'), () => {
  it.each([
    ['a plain directory', ':', DIRECTORY],
    ['a link', ':', 'link'],
    ['a mount point', 'mount -n -t tmpfs tmpfs "$1"', DIRECTORY],
    ['a directory that an outer view has covered', 'mount -n -t tmpfs cover "$1"', DIRECTORY],
    [
      'a file whose path had a cover, below a newer mount',
      'mount -n --bind /dev/null "$1/key"; mount -n -t tmpfs tmpfs "$1"',
      `${DIRECTORY}/key`,
    ],
  ])('hides %s', (_, prepare, hidden) => {
    expect(runInView(prepare, hidden, 'cat "$1/key" 2>/dev/null; echo started')).toBe('started\n')
  })

  it('covers a delivery root that is a mount of its own, and gives the secrets read-only', () => {
    const output = runInView(':', DIRECTORY, 'ls "$1/../tasks"; touch /run/secrets/new 2>&1 || :')
    expect(output).toMatch(/^home\n.*Read-only file system\n$/)
  })

  it('mounts the secrets with its own flags, although the machine has mounted them at the same path', () => {
    const prepare = 'mkdir /run/secrets; mount -n --bind tasks/own /run/secrets'
    const output = runInView(prepare, DIRECTORY, "grep ' /run/secrets ' /proc/self/mountinfo | tail -n 1")
    expect(output).toContain(' /own /run/secrets ro,nosuid,nodev,noexec,')
  })

  // The `install` of Ubuntu 26.04 refuses an owner without an account.
  it('gives the home to a user without an account, and does not need install', () => {
    const prepare = 'mount -n --bind /bin/false "$(command -v install)"'
    expect(runInView(prepare, DIRECTORY, 'stat -c %u:%g:%a "$1/../tasks/home"')).toBe('54321:54322:700\n')
  })

  it('starts no task whose secrets it cannot mount', () => {
    expect(() => runInView(': >/run/secrets', DIRECTORY, ':')).toThrow(/mount: \S*\/run\/secrets/)
  })
})
