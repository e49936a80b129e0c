import { valuesOfMap } from '@leastwise/base'
import { type Actor, ClusterError, formatCredential, type OperatorRemoval } from '@leastwise/contract'
import { parseZone } from '@leastwise/identity/certificate/names/zone.ts'
import { listOperators, type OperatorRecord } from '@leastwise/membership/operator/operators.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { makerOf } from '../../state/parts/identity/makers.ts'
import { jobOf, rightsOf } from '../../state/parts/identity/rights.ts'
import { removeNodesOfRemovedJoinRules } from '../nodes/join-rule-operations.ts'
import type { OperationContext } from '../operation-context.ts'
import { foldName } from './fold-name.ts'
import { listKnownKeys } from './known-keys.ts'
import { buildRevokeCommands, listMadeBy, listValidCertificates, type Maker, namesOf } from './made-credentials.ts'

type Credentials = OperatorRemoval['credentials']

const MIN_OPERATOR_ID_PREFIX_CHARS = 4
const REVOCATIONS_PER_LOG_ENTRY = 100

/** @param withRemoved - Whether the removed operators of that name follow. Each change of rights leaves one. */
function findOperators(
  { operators, rights }: ClusterState,
  given: string,
  zone: string | undefined,
  withRemoved: boolean,
): readonly OperatorRecord[] {
  const matching = listOperators(operators).filter(
    ({ operatorId, name }) =>
      (name === given || (given.length >= MIN_OPERATOR_ID_PREFIX_CHARS && operatorId.startsWith(given))) &&
      (zone === undefined || rightsOf(rights, operatorId).zone === zone),
  )
  // A whole id wins. Otherwise an operator could block its removal with a second one that has this id as its name.
  const exact = matching.filter(({ operatorId }) => operatorId === given)
  if (exact.length > 0) return exact
  const present = matching.filter(({ eviction }) => eviction === null)
  const [found, ...others] = present.length === 0 && withRemoved ? matching : present
  const removed = matching.filter(({ name, eviction }) => withRemoved && name === given && eviction !== null)
  if (found === undefined) return []
  if (others.some((one) => !removed.includes(one)))
    throw new ClusterError('NOT_FOUND', 'several operators have this name; give the id')
  return [found, ...removed.filter((one) => one !== found)]
}

const MAX_CREDENTIALS_IN_ERROR = 20

/** Ends all that the maker has made. Certificates go first, because they can make further credentials. */
async function revokeCredentials(context: OperationContext, maker: Maker): Promise<Credentials> {
  const { store, now } = context
  const ended: Credentials[] = []
  do {
    let some: Credentials = []
    await store.commit((state) => {
      some = listMadeBy(state, maker, now()).credentials.slice(0, REVOCATIONS_PER_LOG_ENTRY)
      return some.flatMap((credential) => buildRevokeCommands(state, credential, now()))
    })
    ended.push(some)
  } while (ended.at(-1)?.length === REVOCATIONS_PER_LOG_ENTRY)
  await removeNodesOfRemovedJoinRules(context)
  return ended.flat()
}

/** The person that a removal is about. */
interface Leaver {
  /** The operators that the request names. A user of `manager.as`, and a job that has ended, have none. */
  readonly found: readonly OperatorRecord[]
  readonly names: readonly string[]
  readonly zone: string | undefined
}

const isSpellingOf = ({ names }: Leaver, name: string): boolean => names.some((one) => foldName(one) === foldName(name))

/** Returns the other spellings of the leaver's name that are an operator, or have left a credential or a node. */
function listSpellings(state: ClusterState, leaver: Leaver, now: number): readonly string[] {
  const isOther = (name: string): boolean => !leaver.names.includes(name) && isSpellingOf(leaver, name)
  const operators = listOperators(state.operators).flatMap(({ name, eviction }) => (eviction === null ? name : []))
  const makers = [...new Set([...valuesOfMap(state.makers)].flatMap(namesOf))].filter(isOther).filter((name) => {
    const { credentials, nodes } = listMadeBy(state, { names: [name] }, now)
    return credentials.length + nodes.length > 0
  })
  return [...new Set([...operators.filter(isOther), ...makers])].sort()
}

/**
 * Returns the further credentials that the leaver may have made, or could use: those of each spelling of its name, of
 * other zones, and of its rules.
 */
function findPossible(
  state: ClusterState,
  leaver: Leaver,
  made: Credentials,
  now: number,
): Pick<OperatorRemoval, 'possible' | 'spellings'> {
  const { found, names, zone } = leaver
  const spellings = listSpellings(state, leaver, now)
  const rules = [
    ...found.flatMap(({ operatorId }) => jobOf(state.rights, operatorId)?.rule ?? []),
    ...made.flatMap(({ kind, id }) => (kind === 'join-rule' ? id : [])),
  ]
  const ofNamesakes = listOperators(state.operators)
    .filter(({ name }) => spellings.includes(name) || (zone !== undefined && names.includes(name)))
    .flatMap((one) =>
      listValidCertificates(state, one, now).map(({ serial }) => ({
        kind: 'certificate' as const,
        id: serial,
        operator: one.name,
      })),
    )
  const all = [...ofNamesakes, ...listMadeBy(state, { names: [...names, ...spellings], rules }, now).credentials]
  const byKey = new Map(all.map((one) => [`${one.kind} ${one.id}`, one]))
  for (const { kind, id } of made) byKey.delete(`${kind} ${id}`)
  return {
    ...(byKey.size === 0 ? {} : { possible: [...byKey.values()] }),
    ...(spellings.length === 0 ? {} : { spellings }),
  }
}

/** Returns the zones to which the makers were limited, if one of these makers may be a namesake of the leaver. */
function findNamesakeZones(state: ClusterState, { found }: Leaver, made: Credentials): Pick<OperatorRemoval, 'zones'> {
  const zones = new Set([
    ...found.flatMap(({ operatorId }) => rightsOf(state.rights, operatorId).zone ?? []),
    ...made.flatMap(({ kind, id }) => makerOf(state.makers, kind, id)?.zone ?? []),
  ])
  return zones.size > 1 ? { zones: [...zones].sort() } : {}
}

/** Whether the leaver may have made a call: under a spelling of its name, or with a certificate that it has issued. */
function mayBeLeaver({ makers }: ClusterState, leaver: Leaver, by: Actor): boolean {
  const isOwnId = (id: string): boolean => leaver.found.some(({ operatorId }) => operatorId === id)
  const issuer = by.kind === 'operator' ? makerOf(makers, 'certificate', by.serial) : null
  const names = [...('name' in by ? [by.name] : []), ...(issuer === null ? [] : namesOf(issuer))]
  return names.some((name) => isSpellingOf(leaver, name)) || issuer?.operatorIds.some(isOwnId) === true
}

function unknownLeaverError(
  { zone }: Leaver,
  { possible = [], spellings = [] }: Partial<OperatorRemoval>,
): ClusterError {
  const more = possible.length > MAX_CREDENTIALS_IN_ERROR ? ', ...' : ''
  const left = possible.slice(0, MAX_CREDENTIALS_IN_ERROR).map(formatCredential).join(', ') + more
  const parts = [
    `there is no such operator${zone === undefined ? '' : ' in this zone'}, and no working credential was made under this name`,
    ...(spellings.length === 0
      ? []
      : [`other spellings are ${spellings.map((one) => JSON.stringify(one)).join(', ')}`]),
    possible.length === 0 ? 'operator ls lists the operators' : `check these, which still work: ${left}`,
  ]
  return new ClusterError('NOT_FOUND', parts.join('; '))
}

/** Removes an operator, and names or ends what it has left. */
export async function removeLeaver(
  context: OperationContext,
  request: { readonly operator: string; readonly revoke?: boolean; readonly zone?: string },
): Promise<Partial<OperatorRemoval> & { readonly id: string }> {
  const { store, now } = context
  const { operator: given, revoke = false } = request
  const zone = request.zone === undefined ? undefined : parseZone(request.zone)
  let found: readonly OperatorRecord[] = []
  await store.commit((state) => {
    found = findOperators(state, given, zone, revoke)
    const reason = 'removed by the operator'
    return found
      .slice(0, 1)
      .map(({ operatorId }) => ({ part: 'operators', command: { type: 'evict', operatorId, reason, now: now() } }))
  })
  const operatorIds = found.map((one) => one.operatorId)
  const leaver = { found, zone, names: found.length === 0 ? [given] : found.map(({ name }) => name) }
  const maker = { operatorIds, zone, names: found.every(({ name }) => name === given) ? [given] : [] }
  const state = store.state()
  const before = listMadeBy(state, maker, now())
  const zones = zone === undefined ? findNamesakeZones(state, leaver, before.credentials) : {}
  // A caller of a zone can bring no key.
  const keys = zone === undefined ? await listKnownKeys(state, (by) => mayBeLeaver(state, leaver, by)) : []
  const isEmpty = before.credentials.length + before.nodes.length === 0
  if (found.length === 0) {
    const others = findPossible(state, leaver, [], now())
    // A success would hide that the name is misspelt.
    if (isEmpty && (keys.length === 0 || others.spellings !== undefined)) throw unknownLeaverError(leaver, others)
    if (!revoke)
      throw new ClusterError(
        'NOT_FOUND',
        'there is no such operator; to end the credentials that were made under this name, add --revoke',
      )
  }
  // The call may end the caller's own certificate, and must not stop halfway then.
  const credentials = revoke
    ? await revokeCredentials({ ...context, store: store.withoutFurtherChecks() }, maker)
    : before.credentials
  const left = { ...findPossible(store.state(), leaver, credentials, now()), ...(keys.length === 0 ? {} : { keys }) }
  const [id = given] = operatorIds
  if (!revoke && isEmpty && Object.keys(left).length === 0) return { id }
  const needsName = !revoke && listMadeBy(store.state(), { operatorIds }, now()).credentials.length < credentials.length
  return {
    ...{ id, credentials, revoked: revoke, nodes: listMadeBy(store.state(), maker, now()).nodes },
    ...(needsName ? { name: given } : {}),
    ...(zone === undefined ? zones : { zone }),
    ...left,
  }
}
