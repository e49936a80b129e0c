import { createRequire } from 'node:module'
import { join } from 'node:path'
import { memoryStore, type openCa, type openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { missRotations } from '../../blocks/protocol/missed-rotation-support.ts'
import { openServer } from '../../blocks/protocol/support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { formerRelease, lacksFormerRelease } from '../support/former-release.ts'
import { describePeer } from '../support/needs.ts'
import { BUILD_LIMIT_MS, installProject } from '../support/user-project.ts'

interface Calls {
  readonly openCa: typeof openCa
  readonly openIdentity: typeof openIdentity
}

async function installFormerCalls(): Promise<Calls> {
  const directory = join(tempDir(), 'former')
  await installProject(directory, [], await formerRelease())
  return createRequire(join(directory, 'package.json'))('leastwise/identity/node') as Calls
}

describePeer('the blocks of the last release', lacksFormerRelease(), () => {
  it('are refused beside ours in one process', { timeout: 2 * BUILD_LIMIT_MS }, async () => {
    const former = await installFormerCalls()
    const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
    await using ca = await former.openCa(shared)
    await expect(openSecrets({ ...shared, ca })).rejects.toThrow('ca is from another release of Leastwise')
  })

  it('has workers that return after a rotation which they have missed', { timeout: 2 * BUILD_LIMIT_MS }, async () => {
    const former = await installFormerCalls()
    const { store, own, nodeId } = await missRotations(1)
    const { ca, url } = await openServer({ store })
    await using worker = await former.openIdentity({ store: own, url })
    await until('the new root', () => worker.trustBundle.includes(ca.trustBundle))
    await worker.updateEvictions(await ca.evictions())
    expect([worker.nodeId, worker.trustBundle]).toEqual([nodeId, ca.trustBundle])
  })
})
