// Keeps the key of a node's next certificate. It is saved before a request names it, so that a crash or a lost response
// never leaves the node without the key of a granted certificate.

import { copyData, equalBytes, errorCodeOf } from '@leastwise/base'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { createPendingKey, type PendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import { lend } from '../lend.ts'

/** Options of {@link createPendingKeyStore}. */
export interface PendingKeyStoreOptions {
  /** The key that an earlier run saved. */
  readonly kept: PendingKey | null
  /** Saves the key. It must be durable when the promise resolves. */
  readonly save: (key: PendingKey) => Promise<void>
  /** Returns the node's current certificate chain in PEM. */
  readonly own: () => { readonly certificateChain: string }
}

/**
 * The key for a node's next certificate. All attempts use the same key, because the previous certificate may stop
 * working as soon as the manager has granted the request.
 */
export interface PendingKeyStore {
  /** True if a manager may already have granted an earlier certificate request for this key. */
  readonly wasAsked: () => boolean
  /** Returns the key for the request. A new key is saved before it is returned. */
  readonly take: () => Promise<PendingKey>
  /**
   * Prevents the key from being discarded until the next {@link take}. The previous certificate no longer works, so the
   * node cannot request a certificate for another key.
   */
  readonly hold: () => void
  /** Records a failed attempt. If the failure is final for this request, the next attempt uses a new key. */
  readonly failed: (error: unknown) => void
  /** Discards the key, after a certificate was issued for it. */
  readonly drop: () => void
}

/** The key of the next certificate, as one attempt to renew uses it. */
export type NextKey = Pick<PendingKeyStore, 'hold' | 'take' | 'wasAsked'>

/**
 * The error codes after which a certificate request is not repeated. The request's result is unusable, and the same
 * request would give the same result.
 */
const NON_RETRYABLE_ERROR_CODES: ReadonlySet<string> = new Set([
  'CERTIFICATE_FAILED',
  'CERTIFICATE_UNACCEPTABLE',
  'TRUST_BUNDLE_UNRELATED',
])

/** Keeps the pending key in memory, for a node that can save its key but cannot read it back, such as an agent. */
export function createPendingKeyStore({
  kept: savedKey,
  save,
  own: currentCredentials,
}: PendingKeyStoreOptions): PendingKeyStore {
  let currentKey = copyData(savedKey)
  // `currentKey` stays private, so that no caller can change it. `lend(key)` returns a copy for the caller. That copy
  // is the same object each time while it is unchanged, because programs compare it with `===`.
  // The caller already has `savedKey`, so the second argument registers that object as the copy.
  if (currentKey !== null && savedKey !== null) lend(currentKey, savedKey)
  // A caller uses `hold` if its previous certificate no longer works. `failed` must then keep the key.
  let mustKeepKey = false
  const drop = (): void => {
    currentKey = null
  }
  const pendingKey = (): PendingKey | null => {
    // The saved key is no longer pending if the node's current certificate was issued for that key.
    const certifiedKey = parseCertificateChain(currentCredentials().certificateChain)[0]?.publicKey ?? new Uint8Array()
    return currentKey === null || equalBytes(currentKey.publicKey, certifiedKey) ? null : currentKey
  }
  return {
    wasAsked: () => pendingKey() !== null,
    take: async () => {
      mustKeepKey = false
      const existingKey = pendingKey()
      if (existingKey !== null) return lend(existingKey)
      const newKey = await createPendingKey()
      await save(lend(newKey))
      currentKey = newKey
      return lend(newKey)
    },
    hold: () => {
      mustKeepKey = true
    },
    failed: (error) => {
      if (!mustKeepKey && NON_RETRYABLE_ERROR_CODES.has(errorCodeOf(error) ?? '')) drop()
    },
    drop,
  }
}
