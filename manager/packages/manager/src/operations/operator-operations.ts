import { isDeepStrictEqual } from 'node:util'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import {
  ClusterError,
  formatDuration,
  issueOperator,
  listOperators,
  type OperatorAnswer,
  type OperatorRights,
  removeOperator,
} from '@leastwise/contract'
import { parseCsr } from '@leastwise/identity/certificate/csr.ts'
import { parseNodeId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { pemInFile } from '@leastwise/identity/certificate/pem-file.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import {
  DEFAULT_OPERATOR_LIFETIME_MS,
  MAX_OPERATOR_LIFETIME_MS,
} from '@leastwise/membership/operator/issue-operator.ts'
import {
  MAX_OPERATOR_NAME_LENGTH,
  type OperatorRecord,
  listOperators as operatorsIn,
} from '@leastwise/membership/operator/operators.ts'
import { createId } from '@leastwise/tokens/id.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import { makerOf } from '../state/parts/identity/makers.ts'
import { hasAllRights, jobOf, parseRights, rightsOf } from '../state/parts/identity/rights.ts'
import { defineHandler, type OperationHandler } from './handler.ts'
import { answerUnpagedList } from './lists.ts'
import type { OperationContext } from './operation-context.ts'
import { listValidCertificates, planMakerRecord } from './rights/made-credentials.ts'
import { buildIssueCommands, signOperatorRequest, toIdentityAnswer } from './rights/operator-identity.ts'
import { removeLeaver } from './rights/remove-leaver.ts'

function toOperatorAnswer(state: ClusterState, operator: OperatorRecord, now: number): OperatorAnswer {
  const { operatorId: id, name, admittedAt, certificates, eviction } = operator
  const valid = listValidCertificates(state, operator, now)
  const issuedBy = [...new Set(valid.flatMap(({ serial }) => makerOf(state.makers, 'certificate', serial)?.by ?? []))]
  const rule = jobOf(state.rights, id)?.rule
  return {
    id,
    name,
    admittedAt,
    state: eviction !== null ? 'removed' : valid.length > 0 ? 'active' : 'expired',
    notAfter: certificates.at(-1)?.notAfter ?? null,
    ...rightsOf(state.rights, id),
    ...(rule === undefined ? {} : { rule }),
    ...(issuedBy.length === 0 ? {} : { issuedBy }),
  }
}

/** Returns the longest lifetime for these rights. Monitoring and timers run without a person who could renew them. */
function checkLifetime(state: ClusterState, { readOnly }: OperatorRights, lifetimeMs: number): number {
  const lasting = Math.max(MAX_OPERATOR_LIFETIME_MS, requireFoundedAuthority(state).lifetimeMs)
  const longest = readOnly === true ? lasting : MAX_OPERATOR_LIFETIME_MS
  if (lifetimeMs >= 1000 && lifetimeMs <= longest) return longest
  throw new ClusterError(
    'USAGE',
    `an operator identity is valid for at most a day, and a read-only one for ${formatDuration(lasting)}; give a shorter time`,
  )
}

/** Creates the operations that manage the identities of remote operators. */
export function createOperatorHandlers(context: OperationContext): readonly OperationHandler[] {
  const { store, now } = context
  return [
    defineHandler(issueOperator, async ({ name, csr, lifetimeMs = DEFAULT_OPERATOR_LIFETIME_MS, ...limit }) => {
      if (name.length > MAX_OPERATOR_NAME_LENGTH)
        throw new ClusterError('USAGE', `the name has at most ${MAX_OPERATOR_NAME_LENGTH} characters`)
      const rights = parseRights(limit)
      const state = store.state()
      // If an operator with this name exists, that operator gets an additional certificate.
      const known = operatorsIn(state.operators).find(
        (each) => each.eviction === null && each.name === name && jobOf(state.rights, each.operatorId) === undefined,
      )
      const operatorId = known?.operatorId ?? parseNodeId(createId(systemRandom))
      if (
        known !== undefined &&
        !hasAllRights(rights) &&
        !isDeepStrictEqual(rights, rightsOf(state.rights, operatorId))
      )
        throw new IdentityError(
          'OPERATOR_EXISTS',
          'an operator with this name has other rights; remove that operator first, or choose another name',
        )
      const stored = known === undefined ? rights : rightsOf(state.rights, operatorId)
      const maxLifetimeMs = checkLifetime(state, stored, lifetimeMs)
      const request = parseCsr(pemInFile('certificate request', csr, 'csr'))
      const certificate = await signOperatorRequest(context, request, { operatorId, lifetimeMs, maxLifetimeMs })
      const recordMaker = planMakerRecord(store.caller, 'certificate', certificate.serial)
      const after = await store.commit((latest) => [
        ...buildIssueCommands({ operatorId, name, rights: stored }, certificate, now()),
        ...(hasAllRights(rights)
          ? []
          : [{ part: 'rights', command: { type: 'operator-limited', operatorId, rights } } as const]),
        ...recordMaker(latest),
      ])
      return toIdentityAnswer(after, operatorId, certificate)
    }),
    defineHandler(listOperators, (input) => {
      const state = store.state()
      return answerUnpagedList(
        input,
        operatorsIn(state.operators).map((operator) => toOperatorAnswer(state, operator, now())),
      )
    }),
    defineHandler(removeOperator, async (request) => await removeLeaver(context, request)),
  ]
}
