import { join } from 'node:path'
import { createUnlockKey, openManager, restoreManager } from '@leastwise/cluster'
import { expect, it, onTestFinished } from 'vitest'
import { sh, startCommand } from '../cluster/support/run-support.ts'
import { tempDir } from '../support/temp-dir.ts'

const LEASTWISE = join(import.meta.dirname, '../../packages/cluster/src/leastwise.js')

it('leastwise run names the missing approval after a restore, and starts after it', { timeout: 90_000 }, async () => {
  const [root, unlockKey] = [tempDir(), createUnlockKey()]
  const lost = await openManager({ directory: join(root, 'lost'), listen: '127.0.0.1:0', unlockKey })
  onTestFinished(lost.close)
  const { file, digest } = await lost.backup(join(root, 'backup'))
  const { token } = await lost.tokens.create({ role: 'worker' })
  const listen = lost.address
  const flags = ['--data', join(root, 'node'), '--join', listen, '--token', token]
  const run = async () => await startCommand([process.execPath, LEASTWISE, 'run', ...flags, ...sh('echo ran')]).ended
  expect(await run()).toMatchObject({ code: 0, stdout: 'ran\n' })
  await lost.close()

  const directory = join(root, 'restored')
  await restoreManager({ file, digest, unlockKey, directory })
  await using manager = await openManager({ directory, listen, unlockKey })
  expect(await run()).toMatchObject({ code: 125, stderr: expect.stringContaining('node approve') as string })
  for (const { id } of manager.nodes.waiting()) await manager.nodes.approve(id)
  expect(await run()).toMatchObject({ code: 0, stdout: 'ran\n' })
})
