import { execFileSync } from 'node:child_process'
import { chmodSync, mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import { closedView } from '../../../../blocks/worker/src/isolation/closed-view.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const machine = vi.hoisted(() => ({ root: '' }))

// The plan must see the same `/etc` as the task, whose namespace has a directory of the test there.
vi.mock(import('node:fs'), async (original) => {
  const fs = await original()
  const statSync = (...[path, options]: Parameters<typeof fs.statSync>) =>
    fs.statSync(String(path).startsWith('/etc/') ? machine.root + String(path) : path, options)
  return { ...fs, statSync: statSync as typeof fs.statSync }
})

describe('a task without root, if a hidden directory lies in /etc', requires('mount', 'user namespaces'), () => {
  it.each(['700', '750', '755'])('starts, and reads nothing there, below a parent with the mode %s', (mode) => {
    machine.root = realpathSync(tempDir())
    const [etc, deliveryRoot] = [join(machine.root, 'etc'), join(machine.root, 'tasks')]
    const source = join(deliveryRoot, 'own')
    mkdirSync(source, { recursive: true })
    mkdirSync(join(etc, 'shop/ca'), { recursive: true })
    writeFileSync(join(etc, 'shop/ca/ca.state'), 'the key')
    execFileSync('chmod', ['-R', '755', etc])
    chmodSync(join(etc, 'shop'), mode)

    const paths = { deliveryRoot, source, place: '/run/secrets', hide: ['/etc/shop/ca'] }
    const { text, args } = closedView({ ...paths, mount: 'mount', command: 'sh' }, [], [])
    const withOwnEtc = ['--mount', 'sh', '-ec', 'mount -n --bind "$0" /etc; exec "$@"', etc]
    const view = ['unshare', '--map-root-user', '--mount', '--pid', '--fork', 'sh', '-c', text, 'sh', ...args]
    const task = ['sh', '-c', 'cat /etc/shop/ca/ca.state 2>/dev/null; echo started']
    expect(execFileSync('unshare', [...withOwnEtc, ...view, ...task], { encoding: 'utf8' })).toBe('started\n')
  })
})
