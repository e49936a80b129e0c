// The grants with a service: what `secrets.grant` accepts, and for which service a node may get a certificate. That is
// only the service of a grant which the node holds now.

import { type Clock, limit, numberRule, type Rules, readField, readMonotonic, SERVICE_FILES } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { checkServiceName, SERVICE_NAME } from '@leastwise/identity/services/service-name.ts'
import type { HeldService, SecretsLink } from '@leastwise/protocol/links/block-links.ts'
import { partsOf } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { MAX_REFERENCES } from '@leastwise/secrets/reference.ts'
import { type ServiceTerms } from '@leastwise/secrets/wire/service-grant.ts'
import type { SecretsState } from './secrets-state.ts'
import type { ServerParts } from './server-parts.ts'

const MINUTE_MS = 60_000

// Limit: lifetime of a service's certificate.
// Allowed: 10 seconds to a day; `DEFAULT_SERVICE_LIFETIME_MS` unless set.
// Beyond it: `TypeError`.
const DEFAULT_SERVICE_LIFETIME_MS = 3_600_000
/** No certificate outlasts the eviction list that a worker has while its servers are down. */
const SERVICE_LIFETIME = /* @__PURE__ */ numberRule(
  'a whole number from 10000 to 86400000',
  (ms) => Number.isInteger(ms) && ms >= 10_000 && ms <= 86_400_000,
)

// Limit: certificates for the service of one grant, in a minute at one server. Beyond it: `RENEWALS_TOO_MANY`.
const MAX_REQUESTS_A_MINUTE = 30

export const SERVICE_OPTIONS: Rules<Partial<ServiceTerms>> = {
  service: /* @__PURE__ */ limit(SERVICE_NAME),
  serviceLifetimeMs: /* @__PURE__ */ limit(SERVICE_LIFETIME),
}

/** Takes options that have passed {@link SERVICE_OPTIONS}, and the names of the grant's files. */
export function readServiceTerms(
  options: Partial<ServiceTerms>,
  fileNames: readonly string[],
): ServiceTerms | undefined {
  const service = readField(options, 'service')
  const lifetimeMs = readField(options, 'serviceLifetimeMs')
  if (service === undefined) {
    if (lifetimeMs !== undefined) throw new TypeError('secrets.grant: serviceLifetimeMs needs service')
    return undefined
  }
  checkServiceName('secrets.grant', service)
  const usesServiceFile = fileNames.some((name) => SERVICE_FILES.includes(name))
  if (usesServiceFile || fileNames.length + SERVICE_FILES.length > MAX_REFERENCES)
    throw new SecretsError(
      'REFERENCE_INVALID',
      `a service needs three of the task's ${MAX_REFERENCES} files: ${SERVICE_FILES.join(', ')}; rename or merge yours`,
    )
  return { service, serviceLifetimeMs: lifetimeMs ?? DEFAULT_SERVICE_LIFETIME_MS }
}

/** An unknown grant, that of another node and one without a service get the same answer. */
function heldService(state: SecretsState, nodeId: string, grantId: string): ServiceTerms & { readonly taskId: string } {
  const taskId = state.taskIds.get(grantId) ?? ''
  const terms = state.services.get(taskId)
  const holderId = partsOf(state.catalogue).tasks.get(taskId)?.nodeId
  if (terms === undefined || holderId !== nodeId)
    throw new IdentityError(
      'NODE_HAS_NO_SERVICE',
      'this node has no such grant with a service; unless the task was released, release it and grant it again',
    )
  return { ...terms, taskId }
}

/** Returns a function that counts a request for a grant, or throws. A refused request does not count. */
function createRequestLimit(clock: Clock): (grantId: string) => void {
  const timesByGrant = new Map<string, readonly number[]>()
  let sweptAt = readMonotonic(clock)
  return (grantId) => {
    const now = readMonotonic(clock)
    const isRecent = (time: number): boolean => Math.abs(now - time) < MINUTE_MS
    if (!isRecent(sweptAt)) {
      for (const [id, times] of timesByGrant) if (!times.some(isRecent)) timesByGrant.delete(id)
      sweptAt = now
    }
    const recentTimes = timesByGrant.get(grantId)?.filter(isRecent) ?? []
    if (recentTimes.length >= MAX_REQUESTS_A_MINUTE)
      throw new IdentityError(
        'RENEWALS_TOO_MANY',
        'the node asks too often for this service; keep the last certificate',
      )
    timesByGrant.set(grantId, [...recentTimes, now])
  }
}

export function readServiceGrants({ stored, clock }: ServerParts): SecretsLink['serviceOf'] {
  const countRequest = createRequestLimit(clock)
  return async (nodeId, grantId) => {
    const admitBy = (state: SecretsState): HeldService => {
      const service = heldService(state, nodeId, grantId)
      countRequest(grantId)
      return { ...service, checkStillHeld: async () => void heldService(await stored.sync(), nodeId, grantId) }
    }
    // The read of `checkStillHeld` decides. So the state in memory may admit a request here, but must not refuse one.
    try {
      return admitBy(stored.state())
    } catch {
      return admitBy(await stored.sync())
    }
  }
}
