import { isDeepStrictEqual } from 'node:util'
import {
  ClusterError,
  issueOperator,
  listOperators,
  type OperatorAnswer,
  type OperatorRemoval,
  removeOperator,
} from '@leastwise/contract'
import {
  DEFAULT_OPERATOR_LIFETIME_MS,
  IdentityError,
  MAX_OPERATOR_LIFETIME_MS,
  MAX_OPERATOR_NAME_LENGTH,
  type OperatorRecord,
  listOperators as operatorsIn,
  parseCsr,
  parseNodeId,
} from '@leastwise/identity'
import { systemRandom } from '@leastwise/identity/node'
import { createId } from '@leastwise/tokens'
import type { ClusterState } from '../state/cluster-state.ts'
import { makerOf } from '../state/parts/identity/makers.ts'
import { hasAllRights, jobOf, parseRights, rightsOf } from '../state/parts/identity/rights.ts'
import { defineHandler, type OperationHandler } from './handler.ts'
import { removeNodesOfRemovedJoinRules } from './join-rule-operations.ts'
import { answerUnpagedList } from './lists.ts'
import type { OperationContext } from './operation-context.ts'
import { buildRevokeCommands, listMadeBy, listValidCertificates, planMakerRecord } from './rights/made-credentials.ts'
import { buildIssueCommands, signOperatorRequest, toIdentityAnswer } from './rights/operator-identity.ts'

const MIN_OPERATOR_ID_PREFIX_CHARS = 4
const REVOCATIONS_PER_LOG_ENTRY = 100

/** @param withRemoved - Whether the removed operators of that name follow. Each change of rights leaves one. */
function findOperators(
  { operators }: ClusterState,
  given: string,
  withRemoved: boolean,
): readonly [OperatorRecord, ...OperatorRecord[]] {
  const matching = operatorsIn(operators).filter(
    ({ operatorId, name }) =>
      name === given || (given.length >= MIN_OPERATOR_ID_PREFIX_CHARS && operatorId.startsWith(given)),
  )
  const present = matching.filter(({ operatorId, eviction }) => operatorId === given || eviction === null)
  const [found, ...others] = present.length === 0 && withRemoved ? matching : present
  const removed = matching.filter(({ name, eviction }) => withRemoved && name === given && eviction !== null)
  if (found === undefined) throw new ClusterError('NOT_FOUND', 'there is no such operator; operator ls lists them')
  if (others.some((one) => !removed.includes(one)))
    throw new ClusterError('NOT_FOUND', 'several operators have this name; give the id')
  return [found, ...removed.filter((one) => one !== found)]
}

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

/** Ends all that these operators have made. Certificates go first, because they can make further credentials. */
async function revokeCredentials(
  context: OperationContext,
  operatorIds: readonly string[],
): Promise<OperatorRemoval['credentials']> {
  const { store, now } = context
  const ended: OperatorRemoval['credentials'][] = []
  do {
    let some: OperatorRemoval['credentials'] = []
    await store.commit((state) => {
      some = listMadeBy(state, operatorIds, now()).credentials.slice(0, REVOCATIONS_PER_LOG_ENTRY)
      return some.flatMap((credential) => buildRevokeCommands(state, credential, now()))
    })
    ended.push(some)
  } while (ended.at(-1)?.length === REVOCATIONS_PER_LOG_ENTRY)
  await removeNodesOfRemovedJoinRules(context)
  return ended.flat()
}

/** Creates the operations that manage the identities of remote operators. */
export function createOperatorHandlers(context: OperationContext): readonly OperationHandler[] {
  const { store, now } = context
  return [
    defineHandler(issueOperator, async ({ name, csr, lifetimeMs = DEFAULT_OPERATOR_LIFETIME_MS, ...limit }) => {
      if (name.length > MAX_OPERATOR_NAME_LENGTH)
        throw new ClusterError('USAGE', `the name has at most ${MAX_OPERATOR_NAME_LENGTH} characters`)
      if (lifetimeMs < 1000 || lifetimeMs > MAX_OPERATOR_LIFETIME_MS)
        throw new ClusterError('USAGE', 'an operator identity is valid for at most a day; give a shorter time')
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
      const certificate = await signOperatorRequest(context, parseCsr(csr), { operatorId, lifetimeMs })
      const recordMaker = planMakerRecord(store.caller, 'certificate', certificate.serial)
      const after = await store.commit((latest) => [
        ...buildIssueCommands(operatorId, name, certificate, now()),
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
    defineHandler(removeOperator, async ({ operator: given, revoke = false }) => {
      let ids: readonly string[] = []
      await store.commit((state) => {
        const found = findOperators(state, given, revoke)
        const [{ operatorId }] = found
        ids = found.map((one) => one.operatorId)
        return [
          { part: 'operators', command: { type: 'evict', operatorId, reason: 'removed by the operator', now: now() } },
        ]
      })
      const [id = ''] = ids
      // The call may end the caller's own certificate, and must not stop halfway then.
      const ended = revoke ? await revokeCredentials({ ...context, store: store.withoutFurtherChecks() }, ids) : null
      const { credentials, nodes } = listMadeBy(store.state(), ids, now())
      if (ended === null && credentials.length + nodes.length === 0) return { id }
      return { id, credentials: ended ?? credentials, revoked: revoke, nodes }
    }),
  ]
}
