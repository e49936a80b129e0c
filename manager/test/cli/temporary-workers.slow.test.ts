import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { openNode } from 'leastwise'
import { openKeyFile } from 'leastwise/identity/node/parts'
import { expect, it } from 'vitest'
import { copyData } from '../../../test/support/copy-data.ts'
import type { NodeAnswer } from '../../packages/contract/src/answers/nodes.ts'
import type { NewTokenAnswer } from '../../packages/contract/src/answers/tokens.ts'
import { loadCredentials } from '../../packages/contract/src/system/files/credentials.ts'
import { Sandbox } from '../cluster/support/cluster-processes.ts'

it('a worker with --leave-on-stop leaves the cluster on SIGTERM, so a worker started from a copy of its data directory is refused', async () => {
  await using sandbox = new Sandbox()
  const manager = await sandbox.manager()
  const flags = ['--uses', 'unlimited', '--ttl', 'unlimited', '--remove-after', '10m', '--data', manager.data, '--json']
  const made = await sandbox.start(['token', 'create', 'worker', ...flags], { inWords: true }).ended
  const { id, token, ...terms } = JSON.parse(made.stdout) as NewTokenAnswer
  expect(terms).toMatchObject({ expiresAt: null, maxUses: null, removeAfterMs: 600_000 })
  const workers = async () => await manager.call<readonly NodeAnswer[]>('node/ls', { filters: [`token=${id}`] })

  const first = await sandbox.worker(manager, 'pod', { token })
  await first.process.kill('SIGTERM')
  expect(await workers()).toMatchObject([{ id: first.nodeId, tokenId: id }])
  expect(await loadCredentials(await openKeyFile(join(first.data, 'node.key')))).toMatchObject({ temporary: true })
  // A process that is killed between its removal and the deletion of its key leaves such a directory.
  const copy = sandbox.path('copy')
  copyData(first.data, copy)
  // A node that was killed right after its join has no list of evictions yet.
  const early = sandbox.path('early')
  copyData(first.data, early)
  rmSync(join(early, 'evictions'), { force: true })
  const worker = await sandbox.worker(manager, 'pod', { token, more: ['--leave-on-stop'] })
  expect(await worker.process.kill('SIGTERM')).toMatchObject({ code: 0 })
  expect([await workers(), existsSync(join(worker.data, 'node.key'))]).toEqual([[], false])

  const refused = await sandbox.start(['worker', '--data', copy, '--join', manager.address]).ended
  expect(refused.stderr).toContain('NODE_EVICTED')
  expect(existsSync(join(copy, 'node.key'))).toBe(false)

  const options = { directory: early, managers: [manager.address], token }
  await expect(openNode(options)).rejects.toThrowCode('NODE_EVICTED')
  await using again = await openNode(options)
  expect(await workers()).toMatchObject([{ id: again.id }])
})
