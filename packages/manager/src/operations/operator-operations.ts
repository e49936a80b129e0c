import { isDeepStrictEqual } from 'node:util'
import {
  ClusterError,
  formatDuration,
  issueOperator,
  listOperators,
  type OperatorAnswer,
  type OperatorRemoval,
  type OperatorRights,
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
  pemInFile,
} from '@leastwise/identity/internal'
import { systemRandom } from '@leastwise/identity/node/internal'
import { createId } from '@leastwise/tokens/internal'
import type { ClusterState } from '../state/cluster-state.ts'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import { makerOf } from '../state/parts/identity/makers.ts'
import { hasAllRights, jobOf, parseRights, rightsOf } from '../state/parts/identity/rights.ts'
import { defineHandler, type OperationHandler } from './handler.ts'
import { removeNodesOfRemovedJoinRules } from './join-rule-operations.ts'
import { answerUnpagedList } from './lists.ts'
import type { OperationContext } from './operation-context.ts'
import {
  buildRevokeCommands,
  listMadeBy,
  listValidCertificates,
  type Maker,
  planMakerRecord,
} from './rights/made-credentials.ts'
import { buildIssueCommands, signOperatorRequest, toIdentityAnswer } from './rights/operator-identity.ts'

const MIN_OPERATOR_ID_PREFIX_CHARS = 4
const REVOCATIONS_PER_LOG_ENTRY = 100

/** @param withRemoved - Whether the removed operators of that name follow. Each change of rights leaves one. */
function findOperators({ operators }: ClusterState, given: string, withRemoved: boolean): readonly OperatorRecord[] {
  const matching = operatorsIn(operators).filter(
    ({ operatorId, name }) =>
      name === given || (given.length >= MIN_OPERATOR_ID_PREFIX_CHARS && operatorId.startsWith(given)),
  )
  const present = matching.filter(({ operatorId, eviction }) => operatorId === given || eviction === null)
  const [found, ...others] = present.length === 0 && withRemoved ? matching : present
  const removed = matching.filter(({ name, eviction }) => withRemoved && name === given && eviction !== null)
  if (found === undefined) return []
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

/** Ends all that the maker has made. Certificates go first, because they can make further credentials. */
async function revokeCredentials(context: OperationContext, maker: Maker): Promise<OperatorRemoval['credentials']> {
  const { store, now } = context
  const ended: OperatorRemoval['credentials'][] = []
  do {
    let some: OperatorRemoval['credentials'] = []
    await store.commit((state) => {
      some = listMadeBy(state, maker, now()).credentials.slice(0, REVOCATIONS_PER_LOG_ENTRY)
      return some.flatMap((credential) => buildRevokeCommands(state, credential, now()))
    })
    ended.push(some)
  } while (ended.at(-1)?.length === REVOCATIONS_PER_LOG_ENTRY)
  await removeNodesOfRemovedJoinRules(context)
  return ended.flat()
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

/** Returns the credentials that the removed operators may have made, or could use: those of their names and rules. */
function listPossible(
  state: ClusterState,
  found: readonly OperatorRecord[],
  made: OperatorRemoval['credentials'],
  now: number,
): OperatorRemoval['credentials'] {
  const rules = [
    ...found.flatMap(({ operatorId }) => jobOf(state.rights, operatorId)?.rule ?? []),
    ...made.flatMap(({ kind, id }) => (kind === 'join-rule' ? id : [])),
  ]
  const named = new Set(made.map(({ kind, id }) => `${kind} ${id}`))
  const { credentials } = listMadeBy(state, { names: found.map(({ name }) => name), rules }, now)
  return credentials.filter(({ kind, id }) => !named.has(`${kind} ${id}`))
}

async function remove(
  context: OperationContext,
  given: string,
  revoke: boolean,
): Promise<Partial<OperatorRemoval> & { readonly id: string }> {
  const { store, now } = context
  let found: readonly OperatorRecord[] = []
  await store.commit((state) => {
    found = findOperators(state, given, revoke)
    const reason = 'removed by the operator'
    return found
      .slice(0, 1)
      .map(({ operatorId }) => ({ part: 'operators', command: { type: 'evict', operatorId, reason, now: now() } }))
  })
  const operatorIds = found.map((one) => one.operatorId)
  // A user of `manager.as`, and a job that has ended, have only a name.
  const maker = { operatorIds, names: found.every(({ name }) => name === given) ? [given] : [] }
  const before = listMadeBy(store.state(), maker, now())
  const isEmpty = before.credentials.length + before.nodes.length === 0
  if (found.length === 0 && (isEmpty || !revoke))
    throw new ClusterError(
      'NOT_FOUND',
      isEmpty
        ? 'there is no such operator, and no working credential was made under this name; operator ls lists the operators'
        : 'there is no such operator; to end the credentials that were made under this name, add --revoke',
    )
  // The call may end the caller's own certificate, and must not stop halfway then.
  const credentials = revoke
    ? await revokeCredentials({ ...context, store: store.withoutFurtherChecks() }, maker)
    : before.credentials
  const possible = listPossible(store.state(), found, credentials, now())
  const [id = given] = operatorIds
  if (!revoke && isEmpty && possible.length === 0) return { id }
  const needsName = !revoke && listMadeBy(store.state(), { operatorIds }, now()).credentials.length < credentials.length
  return {
    ...{ id, credentials, revoked: revoke, nodes: listMadeBy(store.state(), maker, now()).nodes },
    ...(needsName ? { name: given } : {}),
    ...(possible.length === 0 ? {} : { possible }),
  }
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
    defineHandler(removeOperator, async ({ operator, revoke = false }) => await remove(context, operator, revoke)),
  ]
}
