// A log reads each new key ring back, and gives up the change if that read fails or has another ring. But an
// application's key store may read through a cache or from a replica. So the first read after a save is repeated for a
// few seconds.
//
// A key ring holds the encrypted data keys of a log.

import { hash } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { isBytes } from '@leastwise/base'
import type { KeyStore } from '@leastwise/raftlog/ports.ts'

/** The timers are real, because a clock for tests may stand still. */
const RETRY_PAUSES_MS = [0, 50, 200, 750, 2000, 2000]

const digestOf = (ring: Uint8Array | null): string => (isBytes(ring) ? hash('sha256', ring) : '')

export function patientKeyStore(store: KeyStore): KeyStore {
  let loadedDigest = ''
  /** Whether a `save` has replaced the ring of the last `load`. */
  let isReplaced = false

  const loadReplacement = async (): Promise<Uint8Array | null> => {
    isReplaced = false
    for (const pauseMs of RETRY_PAUSES_MS) {
      try {
        const ring = await store.load()
        if (digestOf(ring) !== loadedDigest) return ring
      } catch {
        // The last attempt reports a failure that lasts.
      }
      await pause(pauseMs)
    }
    return await store.load()
  }

  return {
    load: async () => {
      const ring = isReplaced ? await loadReplacement() : await store.load()
      loadedDigest = digestOf(ring)
      return ring
    },
    save: async (ring, wrapper) => {
      const savedDigest = digestOf(ring)
      await store.save(ring, wrapper)
      isReplaced = savedDigest !== loadedDigest
    },
  }
}
