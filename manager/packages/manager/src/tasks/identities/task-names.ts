import { ClusterError } from '@leastwise/contract'
import {
  parseSpiffeId,
  type SpiffeId,
  spiffeIdOf,
  type TrustDomain,
} from '@leastwise/identity/certificate/names/spiffe-id.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import type { TaskRecord } from '../../state/parts/tasks/task-list.ts'

/** The names under which a task is known to other servers. */
export interface TaskIdentityNames {
  readonly spiffeId: SpiffeId
  readonly commonName: string
  readonly service: string
  readonly zone: string | undefined
}

// Limit: `SERVICE.ZONE` of a task with a certificate. Allowed: `MAX_COMMON_NAME_CHARS` characters.
// Beyond it: `TASK_INVALID`.
export const MAX_COMMON_NAME_CHARS = 64

/** @throws ClusterError `IDENTITY_NOT_CONFIGURED` */
export function requireTrustDomain({ spiffe }: Pick<ClusterState, 'spiffe'>): TrustDomain {
  if (spiffe !== null) return spiffe
  throw new ClusterError(
    'IDENTITY_NOT_CONFIGURED',
    'the cluster has no trust domain; give a manager the option trustDomain, or --spiffe-trust-domain DOMAIN',
  )
}

/** @throws ClusterError `IDENTITY_NOT_CONFIGURED` */
export function requireJwtIssuer({ taskKeys: { issuer } }: Pick<ClusterState, 'taskKeys'>): string {
  if (issuer !== null) return issuer
  throw new ClusterError(
    'IDENTITY_NOT_CONFIGURED',
    'the cluster has no issuer of JWTs; give a manager the option issuer, or --issuer URL',
  )
}

export const identityNamesOf = (domain: TrustDomain, service: string, zone: string | undefined): TaskIdentityNames => ({
  spiffeId: parseSpiffeId(`${spiffeIdOf(domain)}${zone === undefined ? '' : `/zone/${zone}`}/service/${service}`),
  // Service names and zone names contain no dot, so each pair gives a unique common name.
  commonName: zone === undefined ? service : `${service}.${zone}`,
  service,
  zone,
})

/**
 * Returns the names of a task, or null if it has no identity. The zone of a task comes from the record of its node.
 *
 * @param task - A task, or a service's task definition. The definition may name a zone instead of a node.
 * @throws ClusterError `IDENTITY_NOT_CONFIGURED` or `TASK_INVALID` if the cluster cannot issue the identity.
 */
export function resolveTaskIdentityNames(
  state: ClusterState,
  task: Pick<TaskRecord, 'identity' | 'service'> & { readonly nodeId?: string; readonly zone?: string },
): TaskIdentityNames | null {
  const { identity, service, nodeId } = task
  if (identity === undefined) return null
  if (service === undefined)
    throw new ClusterError('TASK_INVALID', 'the identity of a task is that of its service; give the task a service')
  const domain = requireTrustDomain(state)
  if (identity.jwt !== undefined) requireJwtIssuer(state)
  const zone = nodeId === undefined ? task.zone : nodeOf(state.membership, nodeId)?.zone
  const names = identityNamesOf(domain, service, zone)
  const { commonName } = names
  if (identity.certificate !== undefined && commonName.length > MAX_COMMON_NAME_CHARS)
    throw new ClusterError(
      'TASK_INVALID',
      `the name ${commonName} is longer than the ${MAX_COMMON_NAME_CHARS} characters that a certificate allows; choose a shorter name for the service`,
    )
  return names
}
