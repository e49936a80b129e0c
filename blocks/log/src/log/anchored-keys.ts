// Ties the stored keys of a log to its rollback anchor, so that an attacker cannot bring back an older key ring.

import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { KeyStore, KeyWrapper } from '@leastwise/raftlog/ports.ts'
import type { AnchorGuard } from '../anchor/anchor-guard.ts'

/** Wraps a key store so that the anchor gets the digest of each key ring before the ring is saved. */
export const anchoredKeys = (store: KeyStore, guard: AnchorGuard): KeyStore => ({
  load: async () => await store.load(),
  save: async (ring, wrapper) => {
    await guard.saving(ring).catch((cause: unknown) => {
      // The log stops after an unknown error of `save`. This code tells the log that no ring was sent.
      if (cause instanceof RaftLogError) throw cause
      throw new RaftLogError('ANCHOR_UNREACHABLE', 'the anchor has failed, so no key was stored; try again', { cause })
    })
    await store.save(ring, wrapper)
    await guard.saved(ring)
  },
})

/** Checks that the anchor has the digest of the stored key ring. Call this after the ring was unlocked. */
export async function proveKeys(store: KeyStore, guard: AnchorGuard): Promise<void> {
  const ring = await store.load()
  if (ring !== null) guard.proveRing(ring)
}

/**
 * Finishes an interrupted replacement of the key ring, so that the anchor accepts only the stored ring. That ring is
 * saved again first, because the interrupted write may not be durable.
 */
export async function settleKeys(store: KeyStore, wrapper: KeyWrapper, guard: AnchorGuard): Promise<void> {
  if (!guard.isRingOpen()) return
  const ring = await store.load()
  if (ring === null) return
  await store.save(ring, wrapper)
  await guard.saved(ring)
}
