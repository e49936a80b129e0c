import { valuesOfMap } from '@leastwise/base'
import type { OperatorRemoval } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { listOperators, type OperatorRecord, operatorWithId } from '@leastwise/membership/operator/operators.ts'
import { listTokens } from '@leastwise/tokens/registry/state.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { countJoinRuleNodes } from '../../state/parts/identity/join-rules.ts'
import { isCertificateRevoked, type MakerRecord, makerOf } from '../../state/parts/identity/makers.ts'
import { jobOf, rightsOf } from '../../state/parts/identity/rights.ts'
import type { Caller } from '../calls/caller-check.ts'

type Credential = OperatorRemoval['credentials'][number]

// Limit: names in the chain of a credential's makers. Beyond it: the most distant ones are left out.
const MAX_MAKER_NAMES = 64

/** Returns the record of the caller's certificate or join rule. Its makers may hold the caller's key. */
function findMakerOfCaller({ makers, rights }: ClusterState, { by }: Caller): MakerRecord | null {
  if (by.kind !== 'operator') return null
  const rule = jobOf(rights, by.id)?.rule
  return rule === undefined ? makerOf(makers, 'certificate', by.serial) : makerOf(makers, 'join-rule', rule)
}

export const namesOf = ({ by, names = [] }: MakerRecord): readonly string[] => [by, ...names]

/** Returns a plan that records the caller as the maker of a credential. */
export function planMakerRecord(
  caller: Caller,
  kind: Credential['kind'],
  id: string,
): (state: ClusterState) => readonly ClusterCommand[] {
  const by = 'name' in caller.by ? caller.by.name : undefined
  if (by === undefined) return () => []
  const { zone } = caller
  const own = caller.by.kind === 'operator' ? [caller.by.id] : []
  return (state) => {
    // A rule that is replaced keeps its earlier makers.
    const earlier = [findMakerOfCaller(state, caller), makerOf(state.makers, kind, id)].filter((one) => one !== null)
    const ids = new Set([...own, ...earlier.flatMap((one) => one.operatorIds)])
    const names = [...new Set(earlier.flatMap(namesOf))].filter((one) => one !== by).slice(0, MAX_MAKER_NAMES)
    const rule = jobOf(state.rights, own[0] ?? '')?.rule
    const record: MakerRecord = {
      ...{ type: 'maker-recorded', kind, id, by },
      operatorIds: [...ids].filter((one) => operatorWithId(state.operators, one) !== null),
      ...(names.length === 0 ? {} : { names }),
      ...(rule === undefined ? {} : { rule }),
      ...(zone === undefined ? {} : { zone }),
    }
    return [{ part: 'makers', command: record }]
  }
}

export const listValidCertificates = (
  { makers }: ClusterState,
  { certificates, eviction }: OperatorRecord,
  now: number,
) =>
  certificates.filter(
    ({ serial, notAfter }) => eviction === null && notAfter > now && !isCertificateRevoked(makers, serial),
  )

/** Somebody who makes credentials. A credential fits if one of the members fits. */
export interface Maker {
  readonly operatorIds?: readonly string[]
  readonly names?: readonly string[]
  readonly rules?: readonly string[]
  /** If set, only the credentials and nodes of this zone fit. */
  readonly zone?: string | undefined
}

/** Returns what somebody has made and what still works. */
export function listMadeBy(
  state: ClusterState,
  { operatorIds = [], names = [], rules = [], zone }: Maker,
  now: number,
): Pick<OperatorRemoval, 'credentials' | 'nodes'> {
  const isInZone = (item: { readonly zone?: string } | null): boolean => zone === undefined || item?.zone === zone
  const working: readonly Credential[] = [
    ...listOperators(state.operators)
      .filter(({ operatorId }) => isInZone(rightsOf(state.rights, operatorId)))
      .flatMap((one) =>
        listValidCertificates(state, one, now).map(({ serial }) => ({
          kind: 'certificate' as const,
          id: serial,
          operator: one.name,
        })),
      ),
    ...[...valuesOfMap(state.joinRules.rules)].filter(isInZone).map(({ name }) => {
      const nodes = countJoinRuleNodes(state.joinRules, name)
      return { kind: 'join-rule' as const, id: name, ...(nodes === 0 ? {} : { nodes }) }
    }),
    ...listTokens(state.tokens, now).flatMap((token) =>
      token.state === 'live' && isInZone(token) ? { kind: 'token' as const, id: token.id } : [],
    ),
  ]
  const isMade = (maker: MakerRecord | null): boolean =>
    maker !== null &&
    (maker.operatorIds.some((id) => operatorIds.includes(id)) ||
      namesOf(maker).some((name) => names.includes(name)) ||
      rules.includes(maker.rule ?? ''))
  return {
    credentials: working.filter(({ kind, id }) => isMade(makerOf(state.makers, kind, id))),
    nodes: [...valuesOfMap(state.makers)]
      .flatMap((one) =>
        one.kind === 'node' && isMade(one) && isInZone(nodeOf(state.membership, one.id)) ? one.id : [],
      )
      .sort(),
  }
}

export function buildRevokeCommands(
  { makers }: ClusterState,
  { kind, id }: Credential,
  now: number,
): readonly ClusterCommand[] {
  if (kind === 'token') return [{ part: 'tokens', command: { type: 'revoke', id, now } }]
  if (kind === 'join-rule') return [{ part: 'joinRules', command: { type: 'remove', name: id } }]
  const maker = makerOf(makers, kind, id)
  return maker === null ? [] : [{ part: 'makers', command: { ...maker, isRevoked: true } }]
}
