import { lookUpEntry } from '@leastwise/base'
import { ClusterError, type Grantee } from '@leastwise/contract'
import { parseZone } from '@leastwise/identity/certificate/names/zone.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import type { SecretSummary } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { Reach } from '@leastwise/secrets/catalogue/reach.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { type FindNodeOptions, findNode } from '../nodes/find-node.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { findGrant, findGrantForNode } from '../state/parts/secrets/grant-book.ts'
import { buildStoreGrantCommands } from '../state/secrets/grant-commands.ts'
import { buildDropKeptGrantsCommands } from '../state/secrets/kept-grants.ts'
import { newestSecretVersionOf } from './node-readers.ts'
import { toExternalSecret } from './sources/sourced-secrets.ts'

/** The zone or the node, as a request names it. */
interface GranteeInput {
  readonly zone?: string
  readonly nodeId?: string
}

export type NodeHostLookup = NonNullable<FindNodeOptions['presence']>

const zoneOrNodeNeededError = (): ClusterError =>
  new ClusterError('USAGE', 'a grant is for a zone or for a node; name one of them')

/** Returns the zone or the node that a request names as the grantee. Returns null if the request names neither. */
function findGrantee(
  state: ClusterState,
  { zone, nodeId }: GranteeInput,
  wanted: FindNodeOptions,
): { readonly to: Grantee; readonly node: NodeRecord | null } | null {
  if (zone !== undefined && nodeId !== undefined) throw zoneOrNodeNeededError()
  if (zone !== undefined) return { to: { zone: parseZone(zone) }, node: null }
  if (nodeId === undefined) return null
  const node = findNode(state, nodeId, wanted)
  return { to: { nodeId: node.nodeId }, node }
}

/** Refuses a grant that conflicts with the zone or service restrictions of the secret. */
function checkGrantRestrictions({ zones, services }: Reach, zone: string | undefined): void {
  if (services !== undefined)
    throw new SecretsError(
      'SECRET_WRONG_SERVICE',
      `the secret is only for tasks of the service ${services.join(' or ')}; grant a secret without that limit`,
    )
  if (zones !== undefined && (zone === undefined || !zones.includes(zone)))
    throw new SecretsError(
      'SECRET_WRONG_ZONE',
      `the secret is only for nodes of zone ${zones.join(' or ')}; grant it there`,
    )
}

/** The grantee of a new grant. `zone` is the granted zone, or the zone of the granted node. */
export interface GrantTarget {
  readonly to: Grantee
  readonly zone: string | undefined
}

export function findGrantTarget(state: ClusterState, named: GranteeInput, presence: NodeHostLookup): GrantTarget {
  const found = findGrantee(state, named, { presence, role: 'worker' })
  if (found === null) throw zoneOrNodeNeededError()
  return { to: found.to, zone: found.to.zone ?? found.node?.zone }
}

export function buildGrantSecretCommands(
  state: ClusterState,
  secret: SecretSummary,
  target: GrantTarget,
  at: number,
): readonly ClusterCommand[] {
  if ((toExternalSecret(secret)?.taskId ?? null) !== null)
    throw new ClusterError('USAGE', 'this secret was made for one task; create another one from the same source')
  return buildGrantCommands(state, secret, target, at)
}

/** Like `buildGrantSecretCommands`, also for a secret that the same commit creates. */
export function buildGrantCommands(
  state: ClusterState,
  secret: Pick<SecretSummary, 'id' | 'name' | 'valueVersion'> & Reach,
  { to, zone }: GrantTarget,
  at: number,
): readonly ClusterCommand[] {
  checkGrantRestrictions(secret, zone)
  return findGrant(state.grants, secret.id, to) === null ? buildStoreGrantCommands(secret, to, at) : []
}

export function buildRevokeSecretCommands(
  state: ClusterState,
  secretId: string,
  named: GranteeInput,
  wanted: FindNodeOptions,
  now: number,
): readonly ClusterCommand[] {
  if (named.zone === undefined && lookUpEntry(state.grants.kept, named.nodeId ?? '') !== null)
    return buildDropKeptGrantsCommands(state, (id, { nodeId }) => id === secretId && nodeId === named.nodeId)
  const { to, node = null } = findGrantee(state, named, wanted) ?? {}
  const zone = node === null ? undefined : findGrantForNode(state.grants, secretId, node)?.to.zone
  // Refuses the call if the node would still have the secret through its zone. A successful answer would wrongly
  // suggest that the node has lost access.
  if (to !== undefined && zone !== undefined)
    throw new ClusterError(
      'USAGE',
      `the node has the secret by the grant to its zone ${zone}; revoke that grant, or remove the node`,
    )
  const newest = newestSecretVersionOf(state, secretId)
  return [
    { part: 'grants', command: { type: 'secret-revoked', secretId, newest, ...(to === undefined ? {} : { to }) }, now },
    ...(to === undefined ? buildDropKeptGrantsCommands(state, (id) => id === secretId) : []),
  ]
}
