import { execFileSync } from 'node:child_process'
import { chmodSync, chownSync, mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { NOBODY, noOrdinaryUser } from '../cluster/support/cluster-processes.ts'

const dist = new URL('../../../dist/cluster/', import.meta.url).href

/** Opens a manager and a node, and prints their ids and the number of warnings. */
const PROGRAM = `
  import { openManager, openNode } from '${dist}index.js'
  const [managerVolume, nodeVolume] = process.argv.slice(1)
  let warnings = 0
  process.on('warning', ({ code }) => (warnings += Number(code === 'LEASTWISE_PERMISSIONS')))
  const manager = await openManager({ directory: managerVolume, listen: '127.0.0.1:0' })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const node = await openNode({ directory: nodeVolume, managers: [manager.address], token })
  await node.close()
  await manager.close()
  console.log(JSON.stringify({ ids: [manager.id, node.id], warnings }))`

it.skipIf(noOrdinaryUser() !== null).each([
  { kind: 'a persistent volume', mode: 0o2775, warnings: 2, name: 'node.key' },
  { kind: 'an emptyDir', mode: 0o2777, warnings: 0, name: '.leastwise-data' },
])(
  'a non-root user can restart a manager and a node in $kind with fsGroup (needs root)',
  ({ mode, warnings, name }) => {
    const root = tempDir()
    chmodSync(root, 0o755)
    const volumes = [join(root, 'manager'), join(root, 'node')] as const
    for (const volume of volumes) {
      mkdirSync(volume)
      chownSync(volume, 0, NOBODY)
      chmodSync(volume, mode)
    }
    const asNobody = { uid: NOBODY, gid: NOBODY, cwd: '/', encoding: 'utf8', stdio: 'pipe' } as const
    const start = (): unknown =>
      JSON.parse(execFileSync(process.execPath, ['--input-type=module', '-e', PROGRAM, ...volumes], asNobody))
    const first = start()
    execFileSync('chmod', ['-R', 'g+rwX', ...volumes])
    expect(first).toMatchObject({ warnings })
    expect(start()).toEqual(first)
    expect(readdirSync(volumes[1])).toContain(name)
    expect(String(execFileSync('find', [root, '-type', 'f', '-perm', '/go=rwx']))).toBe('')
  },
)
