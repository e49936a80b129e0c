// Applies the events of `clusterRegistry`. An event that is applied twice changes nothing the second time, and no
// event takes an eviction back.

import { copyArgument, entriesOfMap, lookUpEntry, valuesOfMap, withEntry, withoutEntry } from '@leastwise/base'
import { EVICTION_LIST_LIFETIME_MS } from '../eviction/lists/list-codec.ts'
import type { ClusterEvent, EventOf } from './cluster-commands.ts'
import {
  type Cluster,
  isCredibleTime,
  isEvictedFrom,
  issuingRootOf,
  lastExpiryOf,
  lifetimeOf,
} from './cluster-state.ts'
import { isRememberedAt } from './node-rules.ts'

type ServerTrust = Cluster['trust']

/** Raises the number of the list to at least the time, so that a restored registry does not repeat a number. */
function renumbered(trust: ServerTrust, at: number): ServerTrust {
  const sequence = Math.max(trust.evictions.sequence, Math.floor(at))
  return { ...trust, evictions: { ...trust.evictions, sequence } }
}

/** A list with other content needs a higher number, whatever the clock says. */
const withNextNumber = (trust: ServerTrust, at: number): ServerTrust =>
  renumbered(trust, Math.max(at, trust.evictions.sequence + 1))

function withRoot(cluster: Cluster, { clusterId, position, root, unrecordedUntil }: EventOf<'root-added'>): Cluster {
  if (position !== cluster.history.length || cluster.isRotating) return cluster
  const history = [...cluster.history, copyArgument(root)]
  const trust = withNextNumber({ ...cluster.trust, roots: cluster.trustBundle + root.certificate }, root.addedAt)
  if (position > 0) return { ...cluster, history, trust, isRotating: true }
  return { ...cluster, history, trust: { ...trust, clusterId }, trustBundle: root.certificate, unrecordedUntil }
}

function withCertificate(cluster: Cluster, { node, chain, certificate }: EventOf<'certificate-recorded'>): Cluster {
  if (isEvictedFrom(cluster, node.nodeId)) return cluster
  const knownNode = lookUpEntry(cluster.nodes, node.nodeId)
  const knownCertificates = knownNode?.certificates ?? []
  if (knownCertificates.some(({ serial }) => serial === certificate.serial)) return cluster

  // `confirm` and a CRL need each valid certificate. So one clock that is ahead must not be enough to forget one.
  const expiredBefore = Math.min(certificate.at, knownCertificates.at(-1)?.at ?? 0)
  const keptCertificates = knownCertificates.filter(({ notAfter }) => notAfter >= expiredBefore)
  const certificates = [...keptCertificates, copyArgument(certificate)]
  const confirmedRoot = knownNode?.confirmedRoot ?? ''
  // In a backup whose certificates have all expired, `prune` does nothing. So the first renewal renumbers the lists.
  const trust = isCredibleTime(cluster, certificate.at) ? cluster.trust : renumbered(cluster.trust, certificate.at)
  return {
    ...cluster,
    trust,
    nodes: withEntry(cluster.nodes, node.nodeId, { ...node, chain, certificates, confirmedRoot }),
    longestLifetimeMs: Math.max(cluster.longestLifetimeMs, lifetimeOf(certificate)),
    lastExpiry: Math.max(cluster.lastExpiry, certificate.notAfter),
    lastIssuedAt: certificate.at,
  }
}

function withConfirmation(cluster: Cluster, { nodeId, rootId }: EventOf<'root-confirmed'>): Cluster {
  const node = lookUpEntry(cluster.nodes, nodeId)
  if (node === null || rootId !== issuingRootOf(cluster).rootId) return cluster
  return { ...cluster, nodes: withEntry(cluster.nodes, nodeId, { ...node, confirmedRoot: rootId }) }
}

function withEviction(cluster: Cluster, { nodeId, evictions, at }: EventOf<'node-evicted'>): Cluster {
  if (isEvictedFrom(cluster, nodeId)) return cluster
  const { trust } = cluster
  const [{ until }] = evictions
  const ends = withEntry(trust.evictions.ends, nodeId, until)
  return {
    ...cluster,
    trust: withNextNumber({ ...trust, evictions: { ...trust.evictions, ends } }, at),
    nodes: withoutEntry(cluster.nodes, nodeId),
    evictionDetails: withEntry(cluster.evictionDetails, nodeId, copyArgument(evictions)),
  }
}

function withoutOldRoot(cluster: Cluster, { rootId, followsLeak, at }: EventOf<'rotation-finished'>): Cluster {
  const root = issuingRootOf(cluster)
  const revealsLeak = followsLeak && !root.followsLeak
  if (rootId !== root.rootId || !(cluster.isRotating || revealsLeak)) return cluster
  // A machine that has not heard of the end accepts the old root until its list is stale. A clock that is behind must
  // not shorten that time.
  const listsEndAt = Math.ceil(Math.max(at, root.addedAt)) + EVICTION_LIST_LIFETIME_MS
  return {
    ...cluster,
    trust: withNextNumber({ ...cluster.trust, roots: root.certificate }, at),
    trustBundle: root.certificate,
    isRotating: false,
    history: cluster.history.with(-1, { ...root, followsLeak }),
    exposedUntil: followsLeak ? listsEndAt : cluster.exposedUntil,
  }
}

/** The evicted ids and their ends stay, in `trust.evictions`. */
function pruned(cluster: Cluster, { at, endedBefore }: EventOf<'cluster-pruned'>): Cluster {
  let { nodes, evictionDetails } = cluster
  for (const node of valuesOfMap(cluster.nodes))
    if (!isRememberedAt(lastExpiryOf(node), at)) nodes = withoutEntry(nodes, node.nodeId)
  for (const [nodeId, evictions] of entriesOfMap(cluster.evictionDetails))
    if (evictions.every(({ until }) => until < endedBefore)) evictionDetails = withoutEntry(evictionDetails, nodeId)
  return { ...cluster, nodes, evictionDetails, trust: renumbered(cluster.trust, at) }
}

export function evolveCluster(cluster: Cluster, event: ClusterEvent): Cluster {
  switch (event.type) {
    case 'root-added':
      return withRoot(cluster, event)
    case 'certificate-recorded':
      return withCertificate(cluster, event)
    case 'root-confirmed':
      return withConfirmation(cluster, event)
    case 'node-evicted':
      return withEviction(cluster, event)
    case 'rotation-finished':
      return withoutOldRoot(cluster, event)
    case 'cluster-pruned':
      return pruned(cluster, event)
  }
}
