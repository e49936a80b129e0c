// Publishes the evictions of a cluster: as the signed list of `ca.evictions()` for nodes, and as a CRL for other software.

import {
  encodeBase64,
  lookUpEntry,
  NOW,
  type Now,
  optional,
  type Rules,
  readPureOptions,
  valuesOfMap,
} from '@leastwise/base'
import { DURATION } from '../certificate/option-rules.ts'
import type { Eviction } from '../eviction/eviction.ts'
import { encodeEviction } from '../eviction/eviction-codec.ts'
import { evictionsOfEnds } from '../eviction/known-evictions.ts'
import { SKEW_TOLERANCE_MS, signCrl } from '../eviction/lists/crl.ts'
import { type CrlEntries, encodeCrlEntries } from '../eviction/lists/crl-entries.ts'
import { EVICTION_LIST_LIFETIME_MS } from '../eviction/lists/list-codec.ts'
import { encodeListRoots } from '../eviction/lists/list-roots.ts'
import { signList } from '../eviction/lists/signed-list.ts'
import { floorSecond } from '../issuing/lifetime.ts'
import { checkCluster, readInstant } from './cluster-checks.ts'
import { type RootKeys, readKeys, withKey } from './cluster-keys.ts'
import { type Cluster, currentRootOf, issuingRootOf } from './cluster-state.ts'

/** Options of {@link issueEvictionList} and {@link issueCrl}. */
export interface IssueListOptions {
  readonly now: Now
  /**
   * The lifetime in milliseconds. The default is a day, and an eviction list may have up to seven. After it, a node
   * refuses workers and services, and other software refuses each peer.
   */
  readonly lifetimeMs?: number
}

const LIST_OPTIONS: Rules<IssueListOptions> = { now: NOW, lifetimeMs: optional(DURATION) }

function readListArguments(call: string, cluster: Cluster, keys: RootKeys, given: IssueListOptions) {
  checkCluster(call, cluster)
  const options = readPureOptions(call, given, LIST_OPTIONS)
  const { lifetimeMs = EVICTION_LIST_LIFETIME_MS } = options
  return { signers: readKeys(call, keys), now: readInstant(call, options), lifetimeMs }
}

/** The ends decide, because they outlast `prune`. A node needs no entries for the certificates of an evicted node. */
function evictedNodesAt({ trust, evictionDetails }: Cluster, now: number): readonly Eviction[] {
  const entries = evictionsOfEnds(trust.evictions).filter(({ until }) => until >= now)
  return entries.map((entry) => lookUpEntry(evictionDetails, entry.nodeId)?.[0] ?? entry)
}

/** Returns the PEM from which nodes learn of a rotation and of its end. */
function listedRootsOf(cluster: Cluster): string {
  if (cluster.history.length === 1) return ''
  const copy = cluster.isRotating ? issuingRootOf(cluster).crossSigned : ''
  return cluster.trust.roots + copy
}

/**
 * Signs the roots, and the evictions that have not ended, for {@link verifyEvictionList}. Sign only from the newest
 * state, because a list from an older state admits the nodes that were evicted since.
 *
 * @returns The list in base64. It may travel over any transport.
 * @throws {@link IdentityError} `CLUSTER_MISSING`, or `AUTHORITY_KEY_MISMATCH` without the key of `cluster.trustBundle`.
 * @throws RangeError for a lifetime of more than seven days.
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
 * const cluster = decide(initial, founding).reduce(evolve, initial)
 *
 * const list = await id.issueEvictionList(cluster, keys, ports)
 * const trust = await id.verifyEvictionList(list, { ...ports, clusterId, roots: cluster.trustBundle })
 * assert.deepEqual(trust.evictions.entries, [])
 * ```
 */
export async function issueEvictionList(cluster: Cluster, keys: RootKeys, options: IssueListOptions): Promise<string> {
  const { signers, now, lifetimeMs } = readListArguments('issueEvictionList', cluster, keys, options)
  const { signer } = withKey(signers, currentRootOf(cluster).certificate)
  const { clusterId, evictions } = cluster.trust
  const issuedAt = floorSecond(now)
  const head = { clusterId, sequence: evictions.sequence, base: 0, issuedAt, validUntil: floorSecond(now + lifetimeMs) }
  const entries = [...evictedNodesAt(cluster, issuedAt), ...encodeListRoots(listedRootsOf(cluster))]
  const list = await signList(head, entries.map(encodeEviction), { signer, chain: [] })
  return encodeBase64(list)
}

/**
 * Signs a certificate revocation list (CRL) with each recorded certificate of the evicted nodes, for software such as
 * nginx. It does not name the certificates of services, which expire within an hour.
 *
 * @returns The CRL in PEM. During a rotation, it has one CRL of each root.
 * @throws {@link IdentityError} `CLUSTER_MISSING`, `AUTHORITY_KEY_MISMATCH`, `CRL_ISSUER_UNFIT`, `CRL_TOO_LARGE`.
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
 *
 * cluster = decide(cluster, { type: 'evict', nodeId, now: Date.now() }).reduce(evolve, cluster)
 * assert.match(await id.issueCrl(cluster, keys, ports), /^-----BEGIN X509 CRL-----/)
 * ```
 */
export async function issueCrl(cluster: Cluster, keys: RootKeys, options: IssueListOptions): Promise<string> {
  const { signers, now, lifetimeMs } = readListArguments('issueCrl', cluster, keys, options)
  const roots = new Set([currentRootOf(cluster), issuingRootOf(cluster)])
  const issuers = Array.from(roots, ({ certificate }) => withKey(signers, certificate))
  const terms = { number: Math.floor(now), thisUpdate: now - SKEW_TOLERANCE_MS, nextUpdate: now + lifetimeMs }
  const evictions = [...valuesOfMap(cluster.evictionDetails)].flat()
  const entriesOf = (issuerKeyId: string): CrlEntries => encodeCrlEntries(evictions, issuerKeyId, terms.thisUpdate)
  let pem = ''
  for (const issuer of issuers) {
    const crl = await signCrl(issuer, entriesOf, terms)
    pem += crl.pem
  }
  return pem
}
