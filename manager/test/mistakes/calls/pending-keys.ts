import { systemClock } from 'leastwise/identity/node/parts'
import { expect } from 'vitest'
import { createPendingKey } from '../../../../blocks/mtls/src/key-file/next-key.ts'
import { entry } from '../../../../test/mistakes/support/catalogue.ts'
import { signal, worker } from '../../../../test/mistakes/support/cluster.ts'
import { createPendingKeyStore } from '../../../packages/swarm/src/node/client/renewal/pending-key-store.ts'

for (const savedKey of [null, await createPendingKey()])
  entry(
    `a renewer ${savedKey ? 'with' : 'without'} a saved key`,
    async ({ identity, together, runsAs, watch }) => {
      const held = { ...worker.peer, certificateChain: worker.tls.certificateChain }
      const saved = savedKey && structuredClone(savedKey)
      const nextKey = watch({ createPendingKeyStore }).createPendingKeyStore({
        own: () => held,
        kept: saved,
        save: async (key) => {
          runsAs()
          key.privateKey.fill(0)
        },
      })
      const renewer = identity.createRenewer({
        current: () => held,
        clock: systemClock,
        jitter: () => 0,
        renew: async () => {
          runsAs()
          if (saved?.privateKey[0] === 0x30) expect(await nextKey.take()).toBe(saved)
          saved?.privateKey.fill(0)
          for (const _ of [1, 2, 3]) {
            const key = await nextKey.take()
            expect(key.privateKey).toContain(0x30)
            expect(await nextKey.take()).toBe(key)
            key.privateKey.fill(0)
          }
          nextKey.drop()
          return held
        },
      })
      await renewer.renewOnce(signal)
      const stop = new AbortController()
      const running = renewer.run(stop.signal).catch(() => nextKey.wasAsked())
      await together(renewer.renewNow)
      stop.abort()
      await running
    },
    {
      reused: {
        'createRenewer.renewOnce result': 'hostsOwn',
        'createPendingKeyStore 0.kept, createPendingKeyStore 0.save, createPendingKeyStore.take result': 'lent',
      },
    },
  )
