// Where an identity learns of evictions and new roots. A server reads them from the CA of its process. Any other machine
// gets signed lists, and accepts only those that the CA itself has signed: no other manager can evict a node.

import { AsyncResource } from 'node:async_hooks'
import { checkArgument, createSerialQueue, decodeText, errorCodeOf, STRING_OR_BYTES } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { type Certificate, parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { holderOf } from '@leastwise/identity/certificate/names/name.ts'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { readEntries, readSignedList } from '@leastwise/identity/eviction/lists/list-codec.ts'
import { decodeListRoots } from '@leastwise/identity/eviction/lists/list-roots.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import { holdEvictions } from '@leastwise/membership/eviction/held-evictions.ts'
import type { GateEvictions } from '@leastwise/mtls/tls/peers/eviction-gate.ts'
import type { Credentials } from '@leastwise/protocol/credentials.ts'
import { listSignerId } from '@leastwise/protocol/list-roots.ts'
import type { Ca } from '@leastwise/server/ca/arguments/ca-types.ts'
import { linkOf } from '@leastwise/server/ca/read-ca-link.ts'
import type { Block } from '@leastwise/storage/block/open-block.ts'
import type { IdentityFile } from '../stored/identity-file.ts'
import { isVouchedByOwnChain, type Roots, rootsInList } from './identity-roots.ts'
import { type LostEvictions, watchLostEvictions } from './lost-evictions.ts'
import { type NamedLosses, trackNamedLosses } from './named-losses.ts'

/** What an identity learns from its CA: the evictions and the roots. */
export interface IdentityEvictions {
  /** The evictions that this machine knows now. */
  readonly held: GateEvictions
  /** The nodes that an earlier list has evicted, and the last one has not. */
  readonly lost: Pick<LostEvictions, 'ids' | 'wake'>
  /** The nodes whose lost eviction the server has named. An identity with the CA has none. */
  readonly namedLosses?: NamedLosses
  /** Returns when the last list was accepted or confirmed. */
  readonly listedAt: () => number
  /** Notes that the server has no newer list. That spares a request for one, but never prolongs the list's life. */
  readonly confirm: () => void
  /** Verifies a list with the trust bundle of the credentials, and applies it. It stays applied if it cannot be stored. */
  readonly update: (list: string | Uint8Array, credentials: () => Credentials) => Promise<void>
  /** Returns the roots that a machine with these credentials should trust. */
  readonly rootsFor: (credentials: Credentials) => Promise<Roots>
  /** Calls `changed` whenever the CA's state may have changed without `update`, until the signal aborts. */
  readonly watch: (changed: () => void, signal: AbortSignal) => Promise<void>
}

/** The pause between two checks while there is no current list. */
const STALE_PAUSE_MS = 60_000

/** Returns the evictions and roots of a CA in this process. */
export function evictionsOfCa(ca: Ca): IdentityEvictions {
  const { evictions: knownEvictions } = linkOf(ca)
  const refusal = 'identity.updateEvictions: this identity follows the evictions of its ca, and needs no list'
  return {
    held: knownEvictions,
    // This watch is never given a list, so it finds no lost eviction.
    lost: watchLostEvictions(),
    // The CA's own state is always the newest, so there is no list to fetch, confirm or apply.
    listedAt: () => Infinity,
    confirm: () => undefined,
    update: async () => await Promise.reject(new TypeError(refusal)),
    rootsFor: async () => {
      const { trustBundle, nextRoot } = ca
      return { trustBundle: trustBundle + (nextRoot ?? ''), nextRoot }
    },
    watch: async (changed, signal) => {
      // Any caller of the CA may be the first to read a change, and `changed` must not run in its async context.
      // `follow` returns the function that stops it, which the abort then calls.
      signal.addEventListener('abort', knownEvictions.follow({ recheck: AsyncResource.bind(changed) }), { once: true })
    },
  }
}

/** Opens the evictions of a machine that does not have the CA. They come as signed lists. */
export async function openReceivedEvictions(
  block: Block,
  storage: IdentityFile,
  { clusterId, nodeId }: Credentials,
): Promise<IdentityEvictions> {
  const { clock } = block
  const file = await storage.openEvictions(clusterId)
  const view = await file.load().catch((error: unknown) => {
    // With a damaged file, the machine refuses every client until the next list arrives, as a new machine does.
    if (error instanceof IdentityError && error.code === 'EVICTION_FILE_MALFORMED') return null
    throw error
  })
  const ports = { verifier: systemVerifier, digest: systemDigest }
  const knownEvictions = holdEvictions({
    clusterId,
    ...ports,
    // A restored CA may send a whole list with a lower number. Such a list counts if it expires later.
    acceptsLaterLists: true,
    ...(view === null ? {} : { view }),
  })
  // The lists are applied one at a time. With a store, `save` itself waits for the block's queue, so the lists need a
  // queue of their own.
  const inTurn = block.store === null ? block.inTurn : createSerialQueue()
  // The last stored list in base64, and the PEM of the roots that the lists have named, if any.
  let lastList = { text: '', roots: '' }
  let listedAt = -Infinity
  const lost = watchLostEvictions()
  return {
    held: knownEvictions,
    lost,
    namedLosses: trackNamedLosses(nodeId, knownEvictions, () => clock.now()),
    listedAt: () => listedAt,
    confirm: () => {
      if (clock.now() <= knownEvictions.view.validUntil) listedAt = clock.now()
    },
    rootsFor: async (credentials) => await rootsInList(lastList.roots, credentials, clock.now()),
    watch: async (_changed, signal) => {
      for (;;) {
        // The open connections are checked again when the list becomes stale, which is 1 ms after `validUntil`.
        const untilStaleMs = knownEvictions.view.validUntil + 1 - clock.now()
        await clock.sleep(Math.max(STALE_PAUSE_MS, untilStaleMs), { signal })
        knownEvictions.recheck()
      }
    },
    update: async (list, credentials) => {
      block.checkOpen()
      checkArgument('identity.updateEvictions', 'list', list, STRING_OR_BYTES)
      const text = decodeText(list)
      await inTurn(async () => {
        const now = clock.now()
        const isRepeated = text !== '' && text === lastList.text
        if (isRepeated && now <= knownEvictions.view.validUntil) return
        const bytes = Buffer.from(text, 'base64')
        const { head, signerChain, content } = readSignedList(bytes)
        // `knownEvictions.take` verifies the signature, but accepts any manager as the signer. Only two may sign here:
        // the root, whose lists have no chain, and the list key, which an external CA has certified for the lists.
        if (signerChain[0] !== undefined && !isListSigner(signerChain[0], clusterId))
          throw new IdentityError('EVICTION_LIST_UNTRUSTED', 'the list is not signed by the CA; use ca.evictions()')
        const { roots } = parseTrustBundle(credentials().trustBundle)
        await knownEvictions.take(bytes, { roots, now }).catch(async (error: unknown) => {
          const missedRoot =
            errorCodeOf(error) === 'EVICTION_LIST_UNTRUSTED' ? missedRootIn(content, credentials()) : null
          if (missedRoot === null) throw error
          await knownEvictions.take(bytes, { roots: [missedRoot], now })
        })
        // A list in several parts has only the digests of those parts as its content.
        const entries = content instanceof Uint8Array ? readEntries(content) : []
        // A list with a `base` continues that earlier list, and has the roots only if they have changed.
        const isWhole = head.base === 0
        const unchangedRoots = isWhole ? '' : lastList.roots
        lastList = { text: '', roots: decodeListRoots(entries) || unchangedRoots }
        // This warns if a whole list lacks an earlier eviction, as after a restore of the CA.
        lost.take(entries, isWhole, now)
        // The write comes last, so that a full disk does not keep an old root trusted.
        await file.save(knownEvictions.view)
        lastList = { ...lastList, text }
      })
      listedAt = clock.now()
    },
  }
}

/** Returns the root that an unverified list names, if the machine's own chain vouches for that root. */
function missedRootIn(content: unknown, credentials: Credentials): Certificate | null {
  try {
    const entries = content instanceof Uint8Array ? readEntries(content) : []
    const [root] = parseCertificateChain(decodeListRoots(entries))
    return root !== undefined && isVouchedByOwnChain(root, credentials) ? root : null
  } catch {
    return null
  }
}

function isListSigner(certificate: Uint8Array, clusterId: string): boolean {
  try {
    return holderOf(parseCertificate(certificate).subject)?.common === listSignerId(clusterId)
  } catch {
    return false
  }
}
