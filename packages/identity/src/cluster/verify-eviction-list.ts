// Takes a signed list on a node. The list brings the evictions and the roots, and can take no eviction back.

import {
  checkArgument,
  decodeBase64,
  limit,
  NOW,
  type Now,
  type Rules,
  readPureOptions,
  STRING,
  VERIFIER,
} from '@leastwise/base'
import type { Certificate } from '../certificate/certificate.ts'
import { formatCertificateChain } from '../certificate/chain.ts'
import type { ClusterId } from '../certificate/names/node-identity.ts'
import { CLUSTER_ID, ROOTS_OR_PEM } from '../certificate/option-rules.ts'
import { rootIdOf } from '../certificate/root-id.ts'
import { type Eviction, targetOf } from '../eviction/eviction.ts'
import { malformed } from '../eviction/eviction-codec.ts'
import {
  evictionsAmong,
  KNOWN_EVICTIONS,
  type KnownEvictions,
  type ListedEvictions,
} from '../eviction/known-evictions.ts'
import { type ListHead, MAX_EVICTION_LIST_LIFETIME_MS, readEntries } from '../eviction/lists/list-codec.ts'
import { decodeListRoots } from '../eviction/lists/list-roots.ts'
import { rootsAfterList } from '../eviction/lists/roots-in-list.ts'
import { checkFollows, proveSignedList } from '../eviction/lists/signed-list.ts'
import { checkCrossSigned } from '../issuing/cross-sign.ts'
import type { SignatureVerifier } from '../ports.ts'
import { readRoots } from '../verifying/given-trust.ts'
import { readInstant } from './cluster-checks.ts'
import type { ClusterTrust } from './cluster-state.ts'

/** Whom a node trusts. It is plain JSON. */
export interface ReceivedTrust extends ClusterTrust {
  readonly evictions: ListedEvictions
  /** Tells the server which root this node has stored. Send it with each poll, for the command `confirm`. */
  readonly receipt: string
}

/** Options of {@link verifyEvictionList}: the ports, and the last result. The first call has `clusterId` and `roots`. */
export interface VerifyEvictionListOptions {
  readonly clusterId: string
  readonly roots: string | readonly Certificate[]
  readonly evictions?: KnownEvictions
  readonly receipt?: string
  readonly now: Now
  readonly verifier: SignatureVerifier
}

const VERIFY_OPTIONS: Rules<VerifyEvictionListOptions> = {
  clusterId: CLUSTER_ID,
  roots: ROOTS_OR_PEM,
  evictions: limit(KNOWN_EVICTIONS),
  receipt: limit(STRING),
  now: NOW,
  verifier: VERIFIER,
}

/** A host that does not pass each result back would lose a new root. So a first result confirms none. */
const FIRST_RECEIPT = 'first list'

function readKnown(evictions: KnownEvictions | undefined): ListedEvictions {
  if (evictions === undefined) return { sequence: 0, validUntil: 0, entries: [] }
  const entries = evictionsAmong(evictions).map((entry) => ({ ...entry }))
  return { sequence: evictions.sequence, validUntil: evictions.validUntil, entries }
}

/** The times are those of the signer, so a wrong clock on this machine forgets nothing. */
function evictionsAfterList(known: ListedEvictions, head: ListHead, listed: readonly Eviction[]): ListedEvictions {
  const byTarget = new Map<string, Eviction>()
  for (const entry of [...known.entries, ...listed]) {
    const knownEnd = byTarget.get(targetOf(entry))?.until ?? head.issuedAt
    if (entry.until >= knownEnd) byTarget.set(targetOf(entry), entry)
  }
  // A repeated list must not shorten the time. But no list can promise more than its longest lifetime, so a later end
  // is from a wrong clock or from `cluster.trust`, and would hide that the lists have stopped.
  const isKnownEndCredible = known.validUntil <= head.validUntil + MAX_EVICTION_LIST_LIFETIME_MS
  const validUntil = Math.max(head.validUntil, isKnownEndCredible ? known.validUntil : 0)
  return { sequence: head.sequence, validUntil, entries: [...byTarget.values()] }
}

/**
 * Verifies a list that a root has signed, and returns what the node trusts from now on. Store the result, and only then
 * send its `receipt` with the next poll. Pass the whole result to the next call.
 *
 * @throws {@link IdentityError} `EVICTION_LIST_MALFORMED`, `EVICTION_LIST_TOO_LARGE`, `EVICTION_LIST_WRONG_CLUSTER`,
 *   `EVICTION_LIST_UNTRUSTED`, `EVICTION_LIST_NOT_YET_VALID`, `EVICTION_LIST_EXPIRED`, `EVICTION_LIST_GAP`,
 *   `EVICTION_LIST_ROLLED_BACK` for an older list, `ROTATION_TARGET_UNFIT` for a new root that the current one has not
 *   signed. Keep the last trust then.
 *
 * @example
 * ```ts
 * import * as id from 'leastwise/identity'
 * import { createNodeKey, systemPorts as ports } from 'leastwise/identity/node'
 *
 * const { initial, decide, evolve } = id.clusterRegistry
 * const keys = [createNodeKey()]
 * const clusterId = 'vfgkpn7tce3c9wfgy2q6c6l99'
 * const founding = await id.issueRoot(initial, keys, { ...ports, clusterId })
 * let cluster = decide(initial, founding).reduce(evolve, initial)
 *
 * const nodeId = 'zzgzrbtkkntr2qw5vkdr57omt'
 * const csr = await id.createCsr(createNodeKey())
 * const join = await id.issueNodeCertificate(cluster, keys, csr, { nodeId, role: 'worker' }, ports)
 * cluster = decide(cluster, join).reduce(evolve, cluster)
 * const oldList = await id.issueEvictionList(cluster, keys, ports)
 * cluster = decide(cluster, { type: 'evict', nodeId, now: Date.now() }).reduce(evolve, cluster)
 * const list = await id.issueEvictionList(cluster, keys, ports)
 *
 * // On another node:
 * const trust = await id.verifyEvictionList(list, { ...ports, clusterId, roots: cluster.trustBundle })
 * await assert.rejects(id.verifyPeer(join.chain, { ...ports, ...trust }), { code: 'PEER_EVICTED' })
 * await assert.rejects(id.verifyEvictionList(oldList, { ...ports, ...trust }), { code: 'EVICTION_LIST_ROLLED_BACK' })
 * ```
 */
export async function verifyEvictionList(list: string, options: VerifyEvictionListOptions): Promise<ReceivedTrust> {
  const call = 'verifyEvictionList'
  checkArgument(call, 'list', list, STRING)
  const checked = readPureOptions(call, options, VERIFY_OPTIONS)
  const { verifier } = checked
  const clusterId = checked.clusterId as ClusterId
  const now = readInstant(call, checked)
  const trustedRoots = [...readRoots(checked.roots)]
  // Without the known evictions, an older list would pass.
  if (checked.receipt !== undefined) checkArgument(call, 'evictions', checked.evictions, KNOWN_EVICTIONS)
  const known = readKnown(checked.evictions)

  const bytes = decodeBase64(list)
  if (bytes === null) throw malformed('is not base64')
  // Only a root may sign. A manager could block all later lists with a high number.
  const { head, content } = await proveSignedList(bytes, { clusterId, roots: trustedRoots, now, verifier }, () => [])
  checkFollows(known, head)
  if (!(content instanceof Uint8Array)) throw malformed('has several parts, and this is only its header')
  const listed = readEntries(content)

  const { trustBundle: roots } = await rootsAfterList(decodeListRoots(listed), {
    trustBundle: formatCertificateChain(trustedRoots),
    checkCopy: (root, newRoot, copy) => checkCrossSigned(root, newRoot, copy, verifier),
    ownChain: null,
  })
  const newestRoot = readRoots(roots).at(-1)
  const receipt = checked.receipt === undefined || newestRoot === undefined ? FIRST_RECEIPT : rootIdOf(newestRoot)
  return { clusterId, roots, evictions: evictionsAfterList(known, head, listed), receipt }
}
