import { openIdentity } from 'leastwise/identity/node'
import { systemDigest, systemRandom } from 'leastwise/tokens/node'
import { createJoinToken, trustDigestOf } from 'leastwise/tokens/parts'
import { expect, it } from 'vitest'
import { machineOptions, memoryCa } from '../../support.ts'

it('a machine joins and restarts with a token that was made for its root with other line ends', async () => {
  const ca = await memoryCa()
  for (const root of [ca.trustBundle.trimEnd(), ca.trustBundle.replaceAll('\n', '\r\n')]) {
    const trustDigest = trustDigestOf(Buffer.from(root), systemDigest)
    const options = {
      ...machineOptions(ca),
      trustBundle: root,
      token: createJoinToken({ trustDigest, random: systemRandom }).token,
    }
    const joined = await openIdentity(options)
    await joined.close()
    await using restarted = await openIdentity(options)
    expect([restarted.nodeId, restarted.trustBundle]).toEqual([joined.nodeId, ca.trustBundle])
  }
})
