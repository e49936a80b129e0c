import { createCrl } from '../../crl/crl.ts'
import { type EvictionBook, evictionsIn } from '../../eviction/eviction-book.ts'
import { EVICTION_LIST_LIFETIME_MS } from '../../eviction/eviction-publisher.ts'
import { signEvictionList } from '../../eviction/signed-list.ts'
import type { Authority } from '../../issuing/authority.ts'
import type { ClusterId } from '../../membership/node-identity.ts'
import { SKEW_TOLERANCE_MS } from '../../renewal/skew.ts'

/** An unchanged eviction list is reused for this long, so that many machines can ask for it often. */
const REUSE_MS = 60_000

/** Signs the evictions of a CA: as a list for `identity.updateEvictions`, and as a CRL for other software. */
export interface CaLists {
  readonly evictionList: (book: EvictionBook, now: number) => Promise<string>
  readonly crl: (book: EvictionBook, now: number, lifetimeMs: number) => Promise<string>
}

export function createCaLists(authority: Authority, clusterId: ClusterId): CaLists {
  let lastNumber = 0
  // The sequence number of a list is the time of its signing. A counter would go back when a backup is restored.
  // Readers would then refuse each new list as outdated.
  const nextNumber = (now: number): number => (lastNumber = Math.max(lastNumber + 1, Math.floor(now)))
  let last: { readonly book: EvictionBook; readonly at: number; readonly list: Promise<string> } | null = null

  const signList = async (book: EvictionBook, now: number): Promise<string> => {
    const issuedAt = Math.floor(now / 1000) * 1000
    const head = { clusterId, sequence: nextNumber(now), base: 0, issuedAt }
    const evictions = [...evictionsIn(book)].filter(({ kind, until }) => kind === 'node' && until >= now)
    const list = { ...head, validUntil: issuedAt + EVICTION_LIST_LIFETIME_MS, evictions }
    return Buffer.from(await signEvictionList(list, { signer: authority.signer, chain: [] })).toString('base64')
  }
  return {
    evictionList: async (book, now) => {
      if (last?.book !== book || Math.abs(now - last.at) >= REUSE_MS)
        last = { book, at: now, list: signList(book, now) }
      return await last.list.catch((error: unknown) => {
        last = null
        throw error
      })
    },
    crl: async (book, now, lifetimeMs) => {
      // A server whose clock is behind would refuse every client while the CRL is not yet valid.
      const period = { thisUpdate: now - SKEW_TOLERANCE_MS, nextUpdate: now + lifetimeMs }
      return (await createCrl(authority, evictionsIn(book), { number: nextNumber(now), ...period })).pem
    },
  }
}
