import { writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { openRunCluster, startCommand } from '../../../cluster/support/run-support.ts'

const LEASTWISE = resolve(import.meta.dirname, '../../../../packages/cluster/src/leastwise.js')

describe.each([
  ['with stty', ''],
  ['without stty', `require('node:child_process').spawnSync = () => ({ status: null })`],
])('the prompt of secret create, on a machine %s,', (_, preload) => {
  /** Returns the screen, which ends with the modes of the terminal, and the size of the stored value. */
  async function type(keys: string) {
    const { root, manager } = await openRunCluster()
    writeFileSync(join(root, 'preload.cjs'), preload)
    const create = `'${process.execPath}' -r ./preload.cjs '${LEASTWISE}' secret create pin --data manager`
    const line = `trap : INT; cd '${root}'; ${create}; echo "code $?"; stty -a`
    const terminal = startCommand(['env', 'SHELL=/bin/sh', 'script', '-qec', line, '/dev/null'])
    await terminal.printed(/Type or paste/)
    terminal.child.stdin.write(keys)
    const { stdout } = await terminal.ended
    return { screen: stdout, size: manager.secrets.list().find(({ name }) => name === 'pin')?.sizeBytes }
  }

  it('stores an edited value of two lines without showing it, and restores the echo', async () => {
    const { screen, size } = await type('plum-x\x7f\rpepper\r\x04')
    expect(screen).not.toMatch(/plum-|pepper/)
    expect(screen).toMatch(/code 0.* icanon .* echo /s)
    expect(size).toBe('plum-\npepper\n'.length)
  })

  it('never stores only a part of a long line', async () => {
    const { screen, size } = await type(`${'x'.repeat(5000)}\r\x04`)
    expect([size, screen.includes('cuts a line')]).toEqual(preload === '' ? [undefined, true] : [5001, false])
  })

  it('stores nothing after Ctrl-C, and restores the echo', async () => {
    const { screen, size } = await type('plum-\rpep\x03')
    expect(screen).not.toContain('plum-')
    expect(screen).toMatch(/code 130.* icanon .* echo /s)
    expect(size).toBeUndefined()
  })
})
