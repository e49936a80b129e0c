import { LIST_WATCH, type ListWatch } from '@leastwise/protocol/links/list-watch.ts'
import { selfSignedRoot } from 'leastwise/identity'
import { createManualClock, createNodeKey, systemPorts } from 'leastwise/identity/node'
import { expect, it, vi } from 'vitest'
import { memoryCa, newCsr } from './support.ts'

it('an expired temporary node counts as alive for a minute after a request that the signer has failed', async () => {
  const own = createNodeKey()
  const key = {
    keyType: own.keyType,
    publicKey: own.publicKey,
    sign: vi.fn(async (data: Uint8Array) => own.sign(data)),
  }
  const root = (await selfSignedRoot(own, systemPorts)).pem
  const clock = createManualClock({ now: Date.now() })
  const ca = await memoryCa({ root, key, clock, temporary: { zones: ['ci'], lifetimeMs: 600_000 } })
  const grant = { nodeId: 'n'.repeat(25), role: 'worker', zone: 'ci' } as const
  await ca.sign(await newCsr(), grant)
  await clock.advance(660_000)

  const askedAt = Math.ceil(performance.now())
  using time = vi.spyOn(performance, 'now').mockReturnValue(askedAt)
  key.sign.mockRejectedValue(new Error('the KMS is down'))
  await expect(ca.sign(await newCsr(), grant)).rejects.toThrow()
  const isExpiredAfter = (ms: number) => {
    time.mockReturnValue(askedAt + ms)
    return (Reflect.get(ca, LIST_WATCH) as ListWatch).isExpired?.(grant.nodeId)
  }
  expect([59_999, 60_000].map(isExpiredAfter)).toEqual([false, true])
})
