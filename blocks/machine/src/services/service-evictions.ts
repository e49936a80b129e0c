// Encodes the nodes that a worker refuses, for the file `service-evictions` of each service. Those are the nodes of its
// verified lists, and those whose eviction the CA has lost in a restore.

import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { isNodeId, type NodeId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { type EvictionSet, withEvictions, withLongestLasting } from '@leastwise/membership/eviction/eviction-set.ts'
import { encodeEvictionView } from '@leastwise/membership/eviction/view-codec.ts'
import type { IdentityEvictions } from '../identity/evictions/identity-evictions.ts'

export type WorkerEvictions = Pick<IdentityEvictions, 'held' | 'namedLosses'>

/** So many fit into the file, which is no larger than a secret. */
// Limit: evictions that a service learns of.
// Beyond it: the worker warns, and leaves out those that expire first.
const MAX_SERVICE_EVICTIONS = 40_000

/** A lost eviction has no end. It lasts until the server no longer names it. */
const LOST_EVICTION = { kind: 'node', reason: 'unspecified', at: 0, until: Number.MAX_SAFE_INTEGER } as const

const isIdOfNode = (id: unknown): id is NodeId => typeof id === 'string' && isNodeId(id)

/** Returns a function that gives the content of the file. Its result is the same object until the evictions change. */
export function encodeServiceEvictions({ held, namedLosses }: WorkerEvictions): () => Uint8Array {
  // Without the list's number and time, the bytes change only with the evictions.
  const encode = (set: EvictionSet): Uint8Array =>
    encodeEvictionView({ sequence: 0, validUntil: 0, set }, held.clusterId, systemDigest)
  let content: Uint8Array | undefined
  let encodedSet: EvictionSet | undefined
  let encodedLosses: ReadonlySet<unknown> | undefined

  return () => {
    const { set } = held.view
    const lostIds = namedLosses?.ids()
    if (content !== undefined && set === encodedSet && lostIds === encodedLosses) return content
    encodedSet = set
    encodedLosses = lostIds
    const losses = [...(lostIds ?? [])].filter(isIdOfNode).map((nodeId) => ({ ...LOST_EVICTION, nodeId }))
    const evictions = withEvictions(set, losses)
    if (evictions.size > MAX_SERVICE_EVICTIONS)
      emitWarning(
        'the evictions exceed the file service-evictions, so services miss some; use a short serviceLifetimeMs',
        { code: 'LEASTWISE_SERVICE_FILES' },
      )
    content = encode(withLongestLasting(evictions, MAX_SERVICE_EVICTIONS))
    return content
  }
}
