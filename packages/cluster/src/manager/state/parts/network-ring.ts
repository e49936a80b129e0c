import { Secret } from '@leastwise/secrets'
import type { NetworkKey } from '@leastwise/swarm'

/** As Docker's managers do it. */
const CHANGE_AFTER_MS = 12 * 60 * 60 * 1000
/** Nodes that are connected have the next key long before. */
const AFTER_EVICTION_MS = 60_000

/** A key for Docker's control plane, and one for its data plane, behind each other. */
export const NETWORK_KEY_BYTES = 32
const HALF = NETWORK_KEY_BYTES / 2

/** The ring has the former key, the one in use and the next one. */
const IN_USE = 3

interface KeyFacts {
  /** 1 for the first one, and one more each time. */
  readonly number: number
  /** How far the list of evictions had come: whoever was evicted since knows the key. */
  readonly evictions: number
}

/** The shared keys with which nodes encrypt what they send each other, the oldest first. */
export interface NetworkRing {
  readonly keys: readonly (KeyFacts & { readonly value: Secret })[]
  readonly changedAt: number
}

export interface NetworkKeysCommand {
  readonly type: 'change'
  /** Fresh random bytes; as many as a first ring needs. */
  readonly fresh: readonly Uint8Array[]
  readonly evictions: number
  readonly now: number
}

/** The whole ring, which the host seals. */
export interface NetworkKeysEvent {
  readonly type: 'network-keys-changed'
  readonly keys: readonly (KeyFacts & { readonly value: Uint8Array })[]
  readonly at: number
}

const bytesOf = (value: Secret): Uint8Array => value.expose((bytes) => Uint8Array.from(bytes))

/** Whether a key goes and another one comes. */
export function isChangeDue(
  ring: NetworkRing | null,
  { evictions, now }: Pick<NetworkKeysCommand, 'evictions' | 'now'>,
): boolean {
  if (ring === null) return true
  // A clock that was set back is no reason to keep them for years.
  const age = Math.abs(now - ring.changedAt)
  const isKnownOutside = ring.keys.some((key) => key.evictions < evictions)
  return age >= (isKnownOutside ? AFTER_EVICTION_MS : CHANGE_AFTER_MS)
}

export const networkRing = {
  initial: null as NetworkRing | null,

  decide(ring: NetworkRing | null, command: NetworkKeysCommand): readonly NetworkKeysEvent[] {
    if (!isChangeDue(ring, command)) return []
    const { fresh, evictions, now } = command
    const kept = (ring?.keys ?? []).slice(1).map((key) => ({ ...key, value: bytesOf(key.value) }))
    const first = (kept.at(-1)?.number ?? 0) + 1
    const added = fresh.slice(0, IN_USE - kept.length).map((value, at) => ({ number: first + at, evictions, value }))
    return [{ type: 'network-keys-changed', keys: [...kept, ...added], at: now }]
  },

  evolve: (_ring: NetworkRing | null, { keys, at }: NetworkKeysEvent): NetworkRing | null => ({
    keys: keys.map((key) => ({ ...key, value: Secret.copyOf(key.value) })),
    changedAt: at,
  }),
}

export const networkRingEvents = (ring: NetworkRing | null): readonly NetworkKeysEvent[] =>
  ring === null
    ? []
    : [
        {
          type: 'network-keys-changed',
          keys: ring.keys.map((key) => ({ ...key, value: bytesOf(key.value) })),
          at: ring.changedAt,
        },
      ]

/** As nodes get them. Engines tell keys apart by their times alone, whatever they are for. */
export const wireKeys = ({ keys }: NetworkRing): readonly NetworkKey[] =>
  keys.flatMap(({ number, value }) => {
    const bytes = bytesOf(value)
    return [
      { subsystem: 'networking:gossip', key: bytes.subarray(0, HALF), lamportTime: BigInt(2 * number - 1) },
      { subsystem: 'networking:ipsec', key: bytes.subarray(HALF), lamportTime: BigInt(2 * number) },
    ]
  })
