// Keeps an evicted node out after a restore of the CA. A server notes each eviction in its own directory, which that
// restore does not reach. An eviction is "lost" if the server has noted it, and the CA lacks it.
//
// A note may be wrong: if the server has run with a test copy of the CA, the evictions of that test look lost too. An
// eviction cannot be undone, so the server does not repeat a lost one, and only refuses the node. It also names the
// node to its workers, in `named-losses.ts`. Only the server's own CA can add a note.

import { asError } from '@leastwise/base'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { changedKeys, emptyShardedMap, lookUp } from '@leastwise/membership/collections/sharded-map.ts'
import type { Membership } from '@leastwise/membership/membership/membership-state.ts'
import type { Ca } from '@leastwise/server/ca/arguments/ca-types.ts'
import { linkOf } from '@leastwise/server/ca/read-ca-link.ts'
import type { Block } from '@leastwise/storage/block/open-block.ts'
import { appendToEvictedFile, readEvictedFile } from './evicted-file.ts'

const MAX_IDS_IN_WARNING = 256
const RETRY_MS = 1000

/** Throws for a node whose eviction the CA has lost. */
export type CheckNotLost = (peer: { readonly nodeId: string; readonly role?: string }) => void

export interface SeenEvictions {
  readonly checkNotLost: CheckNotLost
  /** Returns the lost evictions that the operator has not repeated yet. The server names them to its workers. */
  readonly lostIds: () => readonly string[]
}

type EvictedNodes = Membership['evictions']

const refusals = /* @__PURE__ */ new WeakSet<object>()

/** Whether an error comes from a {@link CheckNotLost}. Its code alone does not tell it from an outage. */
export const isLostEviction = (error: unknown): boolean => refusals.has(error as object)

function describeLoss(nodeIds: readonly string[]): string {
  const namedIds = nodeIds.slice(0, MAX_IDS_IN_WARNING).join(', ')
  const others = nodeIds.length > MAX_IDS_IN_WARNING ? ` and ${nodeIds.length - MAX_IDS_IN_WARNING} more` : ''
  return `this server has seen the eviction of ${namedIds}${others}, which its CA lacks; if the CA was restored and your records agree, repeat ca.evict; otherwise remove the node's line from identity.evicted, and restart`
}

/**
 * A worker takes `EVICTIONS_STALE` for an outage. So it keeps its tasks and its identity, in case the note is wrong.
 */
export function lostEvictionRefusal(message: string): IdentityError {
  const refusal = new IdentityError('EVICTIONS_STALE', message)
  refusals.add(refusal)
  return refusal
}

/** Notes the present evictions of the CA, and each later one until the identity closes. */
async function noteEvictions(
  block: Block,
  ca: Ca,
  evicted: () => EvictedNodes,
  idsAtStart: ReadonlySet<string>,
): Promise<void> {
  // The CA's evictions at the last successful write. `idsAtStart` were in the file already.
  let notedNodes: EvictedNodes = emptyShardedMap()
  const appendNewIds = async (): Promise<void> => {
    const evictedNodes = evicted()
    const isNew = (nodeId: string): boolean => !idsAtStart.has(nodeId) && lookUp(notedNodes, nodeId) === null
    const newIds = [...changedKeys(notedNodes, evictedNodes)].filter(isNew)
    if (newIds.length > 0) await appendToEvictedFile(block, ca.clusterId, newIds)
    notedNodes = evictedNodes
  }
  let retryTimer: NodeJS.Timeout | undefined
  const retryLater = (): void => {
    clearTimeout(retryTimer)
    if (block.closing.aborted) return
    retryTimer = setTimeout(() => void block.inTurn(appendNewIds).catch(retryLater), RETRY_MS).unref()
  }
  block.closing.addEventListener('abort', () => clearTimeout(retryTimer))
  // A full disk must stop neither a start nor an eviction.
  const appendOrWarn = async (): Promise<void> =>
    await block.inTurn(appendNewIds).catch((error: unknown) => {
      emitWarning(`identity.evicted was not written, so a restore may readmit a node: ${asError(error).message}`, {
        code: 'LEASTWISE_EVICTION_FILE',
      })
      retryLater()
    })
  const stopFollowing = linkOf(ca).evictions.follow({ recheck: appendOrWarn })
  block.closing.addEventListener('abort', stopFollowing)
  await appendOrWarn()
}

/** Returns the check for the lost evictions, and warns of them. An identity in a store has no notes, and no check. */
export async function openSeenEvictions(block: Block, ca: Ca): Promise<SeenEvictions | undefined> {
  const { evicted } = linkOf(ca)
  if (block.store !== null) return undefined
  const notedIds = await readEvictedFile(block, ca.clusterId)
  const findLostIds = (): string[] => [...notedIds].filter((nodeId) => lookUp(evicted(), nodeId) === null)
  // `ca.nodes` is called only so that the CA reads its store. The last process in this directory may have seen a newer
  // state than this one has.
  if (findLostIds().length > 0) await ca.nodes().catch(() => undefined)
  const lostIds = new Set(findLostIds())
  if (lostIds.size > 0) emitWarning(describeLoss([...lostIds]), { code: 'LEASTWISE_CA_RESTORED' })

  await noteEvictions(block, ca, evicted, notedIds)
  return {
    checkNotLost: ({ nodeId }) => {
      if (lostIds.has(nodeId)) throw lostEvictionRefusal(describeLoss([nodeId]))
    },
    lostIds: () => [...lostIds].filter((nodeId) => lookUp(evicted(), nodeId) === null),
  }
}
