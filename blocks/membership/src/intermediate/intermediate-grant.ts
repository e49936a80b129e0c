import { limit, listOf, optional, type Rules, textRule } from '@leastwise/base'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { isDnsName } from '@leastwise/identity/certificate/names/certified-names.ts'
import type { Role } from '@leastwise/identity/certificate/names/node-identity.ts'
import type { TrustDomain } from '@leastwise/identity/certificate/names/spiffe-id.ts'
import type { Zone } from '@leastwise/identity/certificate/names/zone.ts'
import { CERTIFICATE, MILLISECONDS, ZONE } from '@leastwise/identity/certificate/option-rules.ts'

/**
 * **Warning**: lets an intermediate issue the certificates of managers. Any holder of its key can then create managers.
 * Normally only the root issues the certificates of managers.
 */
export const allowManagerIssuing: unique symbol = Symbol('allowManagerIssuing')

/**
 * Describes the intermediate CA that a manager gets: which certificates it may issue, and for how long. None of this
 * comes from the CSR.
 */
export interface IntermediateGrant {
  /**
   * The manager's node certificate, which the caller must have verified. Its subject supplies the cluster id and the
   * manager's id. The intermediate must have a different key.
   */
  readonly manager: Certificate
  /**
   * The zones for whose nodes the intermediate may issue certificates, 1 to 16. By default it may issue for all nodes
   * of the cluster.
   */
  readonly zones?: readonly Zone[]
  /** The trust domain in which the intermediate may issue SPIFFE IDs. By default it may issue none. */
  readonly trustDomain?: TrustDomain
  /** The lifetime from now in milliseconds, from 1 hour to 30 days. The default is 7 days. */
  readonly lifetimeMs?: number
  readonly [allowManagerIssuing]?: true
}

export const INTERMEDIATE_GRANT: Rules<IntermediateGrant> = {
  manager: CERTIFICATE,
  zones: limit(listOf('an array of zones, as parseZone accepts them', ZONE)),
  trustDomain: optional(textRule('a host name', isDnsName)),
  lifetimeMs: optional(MILLISECONDS),
}

/**
 * The default lifetime of a manager's intermediate CA: seven days. A stolen intermediate expires within a week, and an
 * offline root is needed about once a week.
 */
// Limit: lifetime of a manager's intermediate. Beyond it: `INTERMEDIATE_MISSING`.
export const DEFAULT_INTERMEDIATE_LIFETIME_MS: number = 7 * 24 * 60 * 60 * 1000

/**
 * The maximum number of zones of one intermediate. Each zone adds a name constraint that every name is checked against.
 * With 16 zones, the certificate stays under 1.5 KiB.
 */
export const MAX_INTERMEDIATE_ZONES = 16

/** Returns the roles for which an intermediate with this grant may issue certificates. */
export const rolesOf = (grant: IntermediateGrant): readonly Role[] =>
  grant[allowManagerIssuing] === true ? ['worker', 'manager'] : ['worker']
