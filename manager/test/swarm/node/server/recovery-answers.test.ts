import { createPendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { systemClock, systemRandom } from 'leastwise/identity/node'
import { describe, expect, it, vi } from 'vitest'
import { testCluster, testNodeId } from '../../../../../test/support/test-authority.ts'
import { recoveryService } from '../../../../packages/swarm/src/manager/recovery.ts'
import { recoverIdentity } from '../../../../packages/swarm/src/node/client/recovery/recover.ts'
import { MAX_CSR_BYTES } from '../../../../packages/swarm/src/wire/limits.ts'

const cluster = await testCluster()
const credentials = { ...(await cluster.issue()), clusterId: cluster.clusterId } as never
const { signal } = new AbortController()

describe('a node that recovers its identity', () => {
  /** The manager gives a challenge of this length, and then answers for another node. */
  async function recoverWith(length: number) {
    const recovery = {
      challenge: () => Promise.resolve({ challenge: new Uint8Array(length) }),
      recover: vi.fn().mockResolvedValue({ nodeId: testNodeId(99) }),
    }
    const options = { credentials, key: await createPendingKey(), clock: systemClock, random: systemRandom, signal }
    const error: unknown = await recoverIdentity({ recovery } as never, options).catch((cause: unknown) => cause)
    return { error, signatures: recovery.recover.mock.calls.length }
  }

  it.each([0, 39, 41, 257])('signs no challenge of %i bytes', async (length) => {
    expect(await recoverWith(length)).toMatchObject({ error: { code: 'MESSAGE_MALFORMED' }, signatures: 0 })
  })

  it('refuses an answer for another node', async () => {
    expect(await recoverWith(40)).toMatchObject({
      error: { code: 'CERTIFICATE_UNACCEPTABLE' },
      signatures: 1,
    })
  })
})

it('a manager reads a recovery request only if its certificate request is neither empty nor too large', async () => {
  const recover = vi.fn().mockResolvedValue({ nodeId: testNodeId(1) })
  const service = recoveryService({ challenge: vi.fn(), recover })
  const request = { nodeId: testNodeId(1), serial: '01', challenge: Uint8Array.of(1), signature: Uint8Array.of(1) }
  const send = async (length: number): Promise<unknown> =>
    await service.recover({ ...request, csr: new Uint8Array(length) } as never, { signal } as never)
  await expect(send(0)).rejects.toThrow('certificate request')
  await expect(send(MAX_CSR_BYTES + 1)).rejects.toThrowCode('REQUEST_TOO_LARGE')
  await send(MAX_CSR_BYTES)
  expect(recover).toHaveBeenCalledOnce()
})
