import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { closedViewScript } from '../../../../blocks/worker/src/isolation/closed-view-script.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

/** Imitates WSL 2 in a mount namespace. Arguments: the target of the link, the mode of the file, and a command. */
const ON_WSL = `set -e
umask 022
mount -n -t tmpfs -o mode=755 none /mnt
mkdir /mnt/etc /mnt/wsl
echo 'search shop.test' >/mnt/wsl/resolv.conf
echo private >/mnt/wsl/other
ln -s wsl /mnt/second-link
ln -s "$1" /mnt/etc/resolv.conf
chmod "$2" /mnt/wsl/resolv.conf
mount -n --bind /mnt/etc /etc
shift 2
exec "$@"`

describe('a task without root, if /etc/resolv.conf links out of its view', requires('mount', 'user namespaces'), () => {
  it.each([
    ['reads that file, and no other one', '/mnt/wsl/resolv.conf', '644', 'search shop.test\n'],
    ['reads that file behind a second link', '../mnt/second-link/resolv.conf', '644', 'search shop.test\n'],
    ['does not read a private file', '/mnt/wsl/resolv.conf', '640', ''],
    ['starts although the link is dangling', '/mnt/wsl/missing', '644', ''],
  ])('%s', (_, target, mode, expected) => {
    const script = join(tempDir(), 'view.sh')
    writeFileSync(script, closedViewScript())
    const machine = ['--mount', 'sh', '-c', ON_WSL, 'sh', target, mode]
    const viewArguments = ['mount', '', '', 'mode=0755', '0:0', '0']
    const view = ['unshare', '--map-root-user', '--mount', '--pid', '--fork', 'sh', script, ...viewArguments]
    const task = ['sh', '-c', 'cat /etc/resolv.conf /mnt/wsl/other 2>/dev/null || :']
    expect(execFileSync('unshare', [...machine, ...view, ...task], { encoding: 'utf8' })).toBe(expected)
  })
})
