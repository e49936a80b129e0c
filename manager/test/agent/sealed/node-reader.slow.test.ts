import type { NodeTrust, SignedPolicy } from '@leastwise/peer/node-trust'
import type { Repository } from 'leastwise/trust'
import { describe, expect, it } from 'vitest'
import { forge } from '../../../../test/blocks/trust/forge.ts'
import { createSealingZone } from '../../../../test/blocks/trust/sealing-support.ts'
import { openNodeReader } from '../../../packages/agent/src/sealed/node-reader.ts'
import type { NodeSettings } from '../../../packages/agent/src/settings/node-settings.ts'

/** Opens the policy of a node whose option `trust` names `zone`, and that has verified `repository`. */
async function openPolicy(readerKey: string, zone: string, repository: Repository | null): Promise<SignedPolicy> {
  const made = forge('tuf')
  const trust = (_home: string): NodeTrust => ({ ...made.parts, root: made.pinned(), zone })
  const policy: SignedPolicy = {
    repository: () => repository,
    now: Date.now,
    admitsManager: () => true,
    refresh: async () => undefined,
    addSource: async () => undefined,
    failure: () => '',
    follow: () => undefined,
  }
  const reader = await openNodeReader(readerKey, { trust } as NodeSettings)
  return await reader.openPolicy('home', undefined, async () => policy)
}

describe('a node with a reader key', () => {
  it("refuses the option trust with another zone than the key's", async () => {
    const { readerKey, verified } = await createSealingZone()
    const repository = await verified()
    expect((await openPolicy(readerKey, 'pay', repository)).repository()).toBe(repository)
    await expect(openPolicy(readerKey, 'web', repository)).rejects.toThrowCode('READER_KEY_INVALID')
  })

  it('does not start with a key that was removed', async () => {
    const { readerKey, publisher, verified } = await createSealingZone()
    await publisher.removeReader({ zone: 'pay', name: 'pool' })
    await expect(openPolicy(readerKey, 'pay', await verified())).rejects.toThrowCode('READER_KEY_INVALID')
  })

  it('does not start without verified metadata', async () => {
    const { readerKey } = await createSealingZone()
    await expect(openPolicy(readerKey, 'pay', null)).rejects.toThrowCode('READER_KEY_INVALID')
  })
})
