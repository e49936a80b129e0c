import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { NodeCredentials } from 'leastwise/swarm'
import { expect, it } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { testClusterId } from '../../../../test/support/test-authority.ts'
import { openNodeDirectory } from '../../../packages/agent/src/directory/node-directory.ts'
import type { NodeSettings } from '../../../packages/agent/src/settings/node-settings.ts'

it('a late write of a closed node is refused, and does not reach the directory that is opened next', async () => {
  const root = tempDir()
  const open = async (name: string) => await openNodeDirectory({ directory: join(root, name) } as NodeSettings)
  const credentials = { clusterId: testClusterId(1) as string } as NodeCredentials
  const closed = await open('closed')
  const { history, signedLists } = await closed.openIdentityState(credentials)
  const begun = signedLists.keep(Uint8Array.of(1))
  await closed.close('stopped')
  expect(readdirSync(join(root, 'closed'))).toEqual(['evictions.signed'])
  await begun

  const next = await open('next')
  const before = readdirSync(next.path)
  closed.lastProofUse?.note(Date.now())
  for (const write of [
    async () => await closed.identity.save(credentials),
    async () => await closed.identity.saveRecord({ nodeId: '', rule: '', owner: '', secret: '' }),
    async () => await closed.identity.deleteState(),
    async () => await closed.trustMarker.set(),
    async () => await closed.saveManagers([]),
    async () => await history.begin('task'),
    async () => await signedLists.keep(Uint8Array.of(2)),
    async () => await signedLists.setOwed(true),
  ])
    await expect(write()).rejects.toThrowCode('NODE_CLOSED')
  expect(readdirSync(next.path)).toEqual(before)
  await next.close('stopped')
})
