import { join } from 'node:path'
import { createUnlockKey, openManager, restoreManager } from 'leastwise'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { sh, startCommand } from '../cluster/support/run-support.ts'

const LEASTWISE = join(import.meta.dirname, '../../packages/cluster/src/leastwise.js')
const RAN = { code: 0, stdout: 'ran\n' }
const LOST = { code: 125, stderr: expect.stringMatching(/IDENTITY_LOST: .*node approve/) as string }

/** Lets a node join after a backup, and restores that backup. */
async function restoreWithoutNode(learnFromNodes: boolean) {
  const [root, unlockKey] = [tempDir(), createUnlockKey()]
  const lost = await openManager({ directory: join(root, 'lost'), listen: '127.0.0.1:0', unlockKey })
  onTestFinished(lost.close)
  const { file, digest } = await lost.backup(join(root, 'backup'))
  const { token } = await lost.tokens.create({ role: 'worker' })
  const listen = lost.address
  const start = (given = token) => {
    const flags = ['--data', join(root, 'node'), '--join', listen, '--token', given]
    return startCommand([process.execPath, LEASTWISE, 'run', ...flags, ...sh('echo ran')])
  }
  expect(await start().ended).toMatchObject(RAN)
  await lost.close()

  const directory = join(root, 'restored')
  await restoreManager({ file, digest, unlockKey, directory })
  const manager = await openManager({ directory, listen, unlockKey, learnFromNodes })
  onTestFinished(manager.close)
  return { manager, start }
}

describe('leastwise run on a node that a restore has lost', { timeout: 120_000 }, () => {
  it('fails with IDENTITY_LOST, names the missing approval, and starts after it', async () => {
    const { manager, start } = await restoreWithoutNode(true)
    expect(await start().ended).toMatchObject(LOST)
    for (const { id } of manager.nodes.waiting()) await manager.nodes.approve(id)
    expect(await start().ended).toMatchObject(RAN)
  })

  it('fails with IDENTITY_LOST in each process if no approval is possible, and starts with a new token', async () => {
    const { manager, start } = await restoreWithoutNode(false)
    expect(await Promise.all([start().ended, start().ended])).toMatchObject([LOST, LOST])
    expect(await start((await manager.tokens.create({ role: 'worker' })).token).ended).toMatchObject(RAN)
  })
})
