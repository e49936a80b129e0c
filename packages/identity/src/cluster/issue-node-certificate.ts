// Signs the certificate of a node under the newest root. `decide-nodes.ts` decides whether the node may get it.

import { checkArgument, equalBytes, formatHex, lookUpEntry, type Now, OBJECT, readField } from '@leastwise/base'
import type { Certificate } from '../certificate/certificate.ts'
import { parseCertificateChain } from '../certificate/chain.ts'
import { type Csr, toCsr } from '../certificate/csr.ts'
import type { X509Input } from '../certificate/pem-file.ts'
import { IdentityError } from '../errors.ts'
import { isInFirstHalf } from '../eviction/live-certificates.ts'
import { openAuthority } from '../issuing/authority.ts'
import { type GrantInput, type IssueOptions, issueCertificate, readIssueOptions } from '../issuing/issue-node.ts'
import { DEFAULT_LIFETIME_MS } from '../issuing/lifetime.ts'
import { spiffeIdOfLeaf } from '../verifying/spiffe-rule.ts'
import { checkCluster } from './cluster-checks.ts'
import type { RecordCertificate } from './cluster-commands.ts'
import { type RootKeys, readKeys, withKey } from './cluster-keys.ts'
import {
  type Cluster,
  issuingRootOf,
  lifetimeOf,
  type NodeNames,
  nodeIn,
  type StoredCertificate,
  type StoredNode,
} from './cluster-state.ts'

/**
 * For a join, the id, the role and the zone, as in a result of `redeemJoinToken`. For a renewal, the whole result of
 * `verifyPeer` or `peerOf`.
 */
export interface NodeCertificateGrant extends Omit<GrantInput, 'clusterId' | 'lifetimeMs'> {
  /**
   * The lifetime in milliseconds. It is at least 1 hour. The default is 90 days, and for a renewal the lifetime of the
   * node's last recorded certificate.
   */
  readonly lifetimeMs?: number
  /** A field of a verified peer. A peer of another cluster is refused. */
  readonly clusterId?: string
  /** A field of a verified peer. */
  readonly serial?: string
  /** A field of a verified peer. After a leak, it proves that the registry has recorded the peer's certificate. */
  readonly fingerprint?: string
}

type Issued = Pick<RecordCertificate, 'certificate' | 'chain'>

/** A renewal keeps the lifetime. The record gives it, because the thief of a root chooses the times of a peer. */
function defaultLifetimeFor({ nodes }: Cluster, grant: NodeCertificateGrant): number {
  const isRenewal = shownIn(grant) !== null && typeof grant.nodeId === 'string'
  const lastCertificate = isRenewal ? lookUpEntry(nodes, grant.nodeId)?.certificates.at(-1) : undefined
  return lastCertificate === undefined ? DEFAULT_LIFETIME_MS : lifetimeOf(lastCertificate)
}

/** Returns a copy of the grant for `issueCertificate`, which checks its fields. */
function completeGrant(cluster: Cluster, grant: NodeCertificateGrant): GrantInput {
  checkArgument('issueNodeCertificate', 'grant', grant, OBJECT)
  const { clusterId } = cluster.trust
  if ((readField(grant, 'clusterId') ?? clusterId) !== clusterId)
    throw new IdentityError(
      'PEER_WRONG_CLUSTER',
      'the grant is for another cluster; verify the peer with cluster.trust',
    )
  const { nodeId, role } = grant
  const lifetimeMs = readField(grant, 'lifetimeMs') ?? defaultLifetimeFor(cluster, grant)
  return { ...grant, nodeId, role, zone: readField(grant, 'zone'), clusterId, lifetimeMs }
}

/** Returns the field `shown` of the command. A serial number is public, so a peer without a fingerprint proves nothing. */
function shownIn(grant: NodeCertificateGrant): string | null {
  const isPeer = readField(grant, 'serial') !== undefined
  return readField(grant, 'fingerprint') ?? (isPeer ? '' : null)
}

const lengthOf = ({ notBefore, notAfter }: Certificate): number => notAfter - notBefore

/** Returns the node's last certificate if it answers this request too, as after a lost answer. */
function earlierAnswer(node: StoredNode, wanted: Certificate, { rootId, at: now }: StoredCertificate): Issued | null {
  const certificate = node.certificates.at(-1)
  if (certificate?.rootId !== rootId || !isInFirstHalf(certificate, now)) return null
  const [leaf] = parseCertificateChain(node.chain)
  // It may come from a clock that was ahead.
  if (leaf === undefined || now < leaf.notBefore) return null
  const hasSameKey = equalBytes(leaf.publicKey, wanted.publicKey)
  const hasSameTerms = lengthOf(leaf) === lengthOf(wanted) && spiffeIdOfLeaf(leaf) === spiffeIdOfLeaf(wanted)
  return hasSameKey && hasSameTerms ? { chain: node.chain, certificate: { ...certificate } } : null
}

/**
 * Calls {@link issueCertificate} under the newest root, and returns a command that records the result. A retry with the
 * same key gets the same chain.
 *
 * @returns A command for {@link clusterRegistry}. Send its `chain` to the node only after the command is committed,
 *   because `decide` may refuse it. After `CSR_SUPERSEDED`, call this function again.
 * @throws {@link IdentityError} `CLUSTER_MISSING`, `AUTHORITY_KEY_MISMATCH` without the key of the newest root,
 *   `NODE_EVICTED`, `PEER_WRONG_CLUSTER`, and the codes of {@link issueCertificate}.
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
 * const peer = await id.verifyPeer(join.chain, { ...ports, ...cluster.trust })
 * const renewal = await id.issueNodeCertificate(cluster, keys, await id.createCsr(createNodeKey()), peer, ports)
 * cluster = decide(cluster, renewal).reduce(evolve, cluster)
 * assert.equal((await id.verifyPeer(renewal.chain, { ...ports, ...cluster.trust })).nodeId, nodeId)
 * ```
 */
export async function issueNodeCertificate(
  cluster: Cluster,
  keys: RootKeys,
  csr: Csr | X509Input,
  grant: NodeCertificateGrant,
  options: Omit<IssueOptions, 'now'> & { readonly now: Now },
): Promise<RecordCertificate> {
  const call = 'issueNodeCertificate'
  checkCluster(call, cluster)
  const signers = readKeys(call, keys)
  const ports = readIssueOptions(call, options)
  const { rootId, certificate: rootPem, crossSigned } = issuingRootOf(cluster)
  const fullGrant = completeGrant(cluster, grant)
  const shown = shownIn(grant)
  const request = toCsr(csr)

  const authority = await openAuthority(withKey(signers, rootPem), ports)
  const leaf = await issueCertificate(authority, request, fullGrant, ports)
  const { isRotating } = cluster
  const chain = isRotating ? leaf.pem + crossSigned : leaf.pem
  const fingerprint = formatHex(ports.digest.sha256(leaf.der))
  const certificate = { serial: leaf.serial, fingerprint, notAfter: leaf.notAfter, at: ports.now, rootId }

  const { nodeId, role, zone } = fullGrant
  const node = { nodeId, role, ...(zone !== undefined && { zone }) } as NodeNames
  const knownNode = nodeIn(cluster, nodeId)
  const repeated = knownNode === null ? null : earlierAnswer(knownNode, leaf, certificate)
  return { type: 'record-certificate', node, ...(repeated ?? { chain, certificate }), isRotating, shown }
}
