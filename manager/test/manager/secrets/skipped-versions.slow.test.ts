import { join } from 'node:path'
import { createUnlockKey, openManager, openNode, restoreManager } from 'leastwise'
import { expect, it } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'

it('after a restore, a number that is counted back from the new version names an earlier version', async () => {
  const root = tempDir()
  const [unlockKey, directory, listen] = [createUnlockKey(), join(root, 'restored'), '127.0.0.1:0']
  await using first = await openManager({ directory: join(root, 'first'), unlockKey, listen })
  await first.secrets.create({ name: 'db', value: 'one' })
  await first.secrets.update('db', 'two')
  await first.secrets.grant('db', { zone: 'web' })
  const { file, digest } = await first.backup(join(root, 'backup'))
  await restoreManager({ file, digest, unlockKey, directory })
  await using manager = await openManager({ directory, unlockKey, listen })
  const { secrets, tasks, tokens } = manager
  const { token } = await tokens.create({ role: 'worker', zone: 'web' })
  await using node = await openNode({ directory: join(root, 'node'), managers: [manager.address], token })
  await node.secrets.get('db')
  const { valueVersion } = await secrets.update('db', 'three')
  const stateOf = (number: number) => secrets.versions('db').find((one) => one.valueVersion === number)?.state

  for (const lost of [3, valueVersion - 3, valueVersion + 1])
    await expect(secrets.retire('db', lost)).rejects.toThrowCode('SECRET_VERSION_UNKNOWN')
  await secrets.retire('db', valueVersion - 2)
  expect([stateOf(1), stateOf(2)]).toEqual(['retired', 'former'])
  node.run(({ secret }) => ({ message: String(secret('db')) }))
  const pinned = { db: { name: 'db', version: valueVersion - 1 } }
  const { id } = await tasks.create({ nodeId: node.id, spec: {}, secrets: pinned })
  expect((await tasks.ended(id)).message).toBe('two')
  await secrets.rollback('db', { to: valueVersion - 1 })
  expect(secrets.versions('db')[0]).toMatchObject({ from: 2 })
})
