import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { closedViewScript } from '../../../../blocks/worker/src/isolation/closed-view-script.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

describe('a task without root, on a machine with restricted mounts', requires('mount', 'user namespaces'), () => {
  it.each([
    ['/usr', 'mount -n --rbind -o nosuid,nodev /usr /usr'],
    ['/run/systemd/resolve', 'mount -n -t tmpfs -o nosuid,nodev,noexec none /run; mkdir -p /run/systemd/resolve'],
  ])('starts, and sees %s read-only', (directory, restrict) => {
    const script = join(tempDir(), 'view.sh')
    writeFileSync(script, closedViewScript())
    const machine = ['--mount', 'sh', '-ec', `${restrict}; exec "$@"`, 'sh']
    const viewArguments = ['mount', '', '', 'mode=0755', '0:0', '0']
    const view = ['unshare', '--map-root-user', '--mount', '--pid', '--fork', 'sh', script, ...viewArguments]
    const mounts = execFileSync('unshare', [...machine, ...view, 'cat', '/proc/self/mountinfo'], { encoding: 'utf8' })
    expect(mounts).toContain(` ${directory} ro,nosuid,nodev,`)
  })
})
