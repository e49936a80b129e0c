import { createBackoff } from '@leastwise/base'
import type { Revocation } from '@leastwise/external/ca/revoke.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { type EvictionBook, evictionBook, evictionsSince } from '@leastwise/membership/eviction/eviction-book.ts'
import { FIRST_SIGNING_RETRY_PAUSE_MS, MAX_SIGNING_RETRY_PAUSE_MS } from '../../ca/issuing/retry-queue.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import { currentRootCertificate, requireFoundedAuthority } from '../../state/founded-cluster.ts'

export type ExternalRevocationOptions = Pick<ManagerComponents, 'announce' | 'rootSigner' | 'sleep' | 'store'>

/**
 * Reports each evicted certificate to the external CA, so that the CA also lists the certificate as revoked. The
 * cluster does not wait for these reports. Nothing records which reports were sent, and a crash may have prevented
 * some. So all evictions are reported again after each start.
 *
 * @throws the reason of `signal`.
 */
export async function revokeAtExternalCa(
  { store, rootSigner, sleep, announce }: ExternalRevocationOptions,
  signal: AbortSignal,
): Promise<void> {
  const ca = rootSigner?.ca
  if (ca === undefined) return
  const tell = async (revocation: Revocation): Promise<void> => {
    const backoff = createBackoff({ firstMs: FIRST_SIGNING_RETRY_PAUSE_MS, maxMs: MAX_SIGNING_RETRY_PAUSE_MS })
    for (let isFirst = true; ; isFirst = false) {
      try {
        await ca(currentRootCertificate(store.state())).revoke(revocation, { signal })
        return
      } catch (error) {
        signal.throwIfAborted()
        if (!(error instanceof IdentityError)) throw error
        const { code, retryable } = error
        if (isFirst) announce({ event: 'revocation-delayed', serial: revocation.serial, code, retryable })
        if (!retryable) return
        await sleep(backoff.next(), { signal })
      }
    }
  }
  let told: EvictionBook = evictionBook.initial
  for await (const state of store.watch({ signal })) {
    if (state.evictions === told || requireFoundedAuthority(state).roots[0].privateKey !== null) continue
    for (const eviction of evictionsSince(told, state.evictions))
      if (eviction.kind === 'certificate') await tell(eviction)
    told = state.evictions
  }
}
