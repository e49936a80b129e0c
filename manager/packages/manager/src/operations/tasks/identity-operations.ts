import {
  ClusterError,
  grantIdentity,
  type IdentityGrant,
  type IdentityGrantAnswer,
  isAudience,
  isIdentityLifetime,
  listIdentityGrants,
  revokeIdentity,
} from '@leastwise/contract'
import { parseService } from '@leastwise/contract/secrets/parse-service.ts'
import { parseZone } from '@leastwise/identity/certificate/names/zone.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import {
  allIdentityGrants,
  findIdentityGrant,
  type StoredIdentityGrant,
} from '../../state/parts/identity/identity-grants.ts'
import { ensureTaskKeys } from '../../tasks/identities/change-task-keys.ts'
import {
  identityNamesOf,
  MAX_COMMON_NAME_CHARS,
  requireJwtIssuer,
  requireTrustDomain,
} from '../../tasks/identities/task-names.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import { answerUnpagedList } from '../lists.ts'
import type { OperationContext } from '../operation-context.ts'
import { restoreMaskedValues } from '../rights/returned-masks.ts'

// Limit: audiences of a granted identity. Beyond it: `USAGE`.
const MAX_AUDIENCES = 16

const parseGrantName = ({ service, zone }: IdentityGrant) => ({ service: parseService(service), zone: parseZone(zone) })

function parseGrant(state: ClusterState, given: IdentityGrant): Omit<StoredIdentityGrant, 'createdAt'> {
  const { service, zone } = parseGrantName(given)
  const { lifetimeMs } = given
  const audiences = [...new Set(given.audiences)].sort()
  if (audiences.length > MAX_AUDIENCES)
    throw new ClusterError('USAGE', `a grant has at most ${MAX_AUDIENCES} audiences; leave some out`)
  if (!audiences.every(isAudience))
    throw new ClusterError(
      'USAGE',
      'an audience is invalid; give 1 to 512 ASCII characters without spaces, other than certificate',
    )
  if (lifetimeMs !== undefined && !isIdentityLifetime(lifetimeMs))
    throw new ClusterError('USAGE', 'the lifetime is invalid; give one minute to one day')
  const { commonName } = identityNamesOf(requireTrustDomain(state), service, zone)
  if (commonName.length > MAX_COMMON_NAME_CHARS)
    throw new ClusterError(
      'USAGE',
      `the name ${commonName} is longer than the ${MAX_COMMON_NAME_CHARS} characters that a certificate allows; choose a shorter name for the service`,
    )
  if (audiences.length > 0) requireJwtIssuer(state)
  return { service, zone, audiences, ...(lifetimeMs === undefined ? {} : { lifetimeMs }) }
}

const toAnswer = (state: ClusterState, grant: StoredIdentityGrant): IdentityGrantAnswer => ({
  ...grant,
  audiences: [...grant.audiences],
  spiffeId: identityNamesOf(requireTrustDomain(state), grant.service, grant.zone).spiffeId,
})

/** Grants the identities of services to zones. */
export function createIdentityHandlers(context: OperationContext): readonly OperationHandler[] {
  const { store, now } = context
  return [
    defineHandler(grantIdentity, async (given) => {
      const findStored = () => findIdentityGrant(store.state().identityGrants, parseGrantName(given))
      const parsed = parseGrant(store.state(), restoreMaskedValues(store, given, findStored))
      // Only the first keys are created here. Withdrawn keys are replaced by a background job.
      if (store.state().taskKeys.sequence === 0) await ensureTaskKeys(context)
      const grant = { ...parsed, createdAt: now() }
      const state = await store.commit(() => [{ part: 'identityGrants', command: { type: 'grant', grant } }])
      return toAnswer(state, findIdentityGrant(state.identityGrants, grant) ?? grant)
    }),
    defineHandler(revokeIdentity, async (given) => {
      const name = parseGrantName(given)
      let revoked = false
      await store.commit(({ identityGrants }) => {
        revoked = findIdentityGrant(identityGrants, name) !== null
        return [{ part: 'identityGrants', command: { type: 'revoke', ...name, now: now() } }]
      })
      return { ...name, revoked }
    }),
    defineHandler(listIdentityGrants, (input) => {
      const state = store.state()
      const grants = allIdentityGrants(state.identityGrants).map((grant) => toAnswer(state, grant))
      return answerUnpagedList(
        input,
        grants.sort((a, b) => (a.spiffeId < b.spiffeId ? -1 : 1)),
      )
    }),
  ]
}
