import { valuesOfMap } from '@leastwise/base'
import type { OperatorRemoval } from '@leastwise/contract'
import { listOperators, type OperatorRecord, operatorWithId } from '@leastwise/identity'
import { listTokens } from '@leastwise/tokens'
import { findManagerWithOlderGeneration } from '../../state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { isCertificateRevoked, type MakerRecord, makerOf } from '../../state/parts/identity/makers.ts'
import { jobOf, RIGHTS_GENERATION } from '../../state/parts/identity/rights.ts'
import type { Caller } from '../caller-check.ts'

type Credential = OperatorRemoval['credentials'][number]

/** Returns the ids of the operators that may hold the caller's key. */
function listOperatorsBehind({ makers, rights }: ClusterState, { by }: Caller): readonly string[] {
  if (by.kind !== 'operator') return []
  const rule = jobOf(rights, by.id)?.rule
  const maker = rule === undefined ? makerOf(makers, 'certificate', by.serial) : makerOf(makers, 'join-rule', rule)
  return [by.id, ...(maker?.operatorIds ?? [])]
}

/** Returns a plan that records the caller as the maker of a credential. */
export function planMakerRecord(
  caller: Caller,
  kind: Credential['kind'],
  id: string,
): (state: ClusterState) => readonly ClusterCommand[] {
  const by = 'name' in caller.by ? caller.by.name : undefined
  if (by === undefined) return () => []
  const { zone } = caller
  return (state) => {
    // Operators with all rights must keep working beside an older manager. For a zone, the record is a guard.
    if (zone === undefined && findManagerWithOlderGeneration(state, RIGHTS_GENERATION) !== null) return []
    // A rule that is replaced keeps its earlier makers.
    const ids = new Set([
      ...listOperatorsBehind(state, caller),
      ...(makerOf(state.makers, kind, id)?.operatorIds ?? []),
    ])
    const operatorIds = [...ids].filter((one) => operatorWithId(state.operators, one) !== null)
    const record: MakerRecord = { type: 'maker-recorded', kind, id, by, operatorIds }
    return [{ part: 'makers', command: zone === undefined ? record : { ...record, zone } }]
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

/** Returns what removed operators have made and what still works. */
export function listMadeBy(
  state: ClusterState,
  operatorIds: readonly string[],
  now: number,
): Pick<OperatorRemoval, 'credentials' | 'nodes'> {
  const working: readonly Credential[] = [
    ...listOperators(state.operators).flatMap((one) =>
      listValidCertificates(state, one, now).map(({ serial }) => ({
        kind: 'certificate' as const,
        id: serial,
        operator: one.name,
      })),
    ),
    ...[...valuesOfMap(state.joinRules.rules)].map(({ name }) => ({ kind: 'join-rule' as const, id: name })),
    ...listTokens(state.tokens, now).flatMap((token) =>
      token.state === 'live' ? { kind: 'token' as const, id: token.id } : [],
    ),
  ]
  const isMade = (maker: MakerRecord | null): boolean =>
    maker?.operatorIds.some((id) => operatorIds.includes(id)) === true
  return {
    credentials: working.filter(({ kind, id }) => isMade(makerOf(state.makers, kind, id))),
    nodes: [...valuesOfMap(state.makers)].flatMap((one) => (one.kind === 'node' && isMade(one) ? one.id : [])).sort(),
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
