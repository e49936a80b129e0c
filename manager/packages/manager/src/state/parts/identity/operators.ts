import type { NodeId } from '@leastwise/identity/certificate/names/node-identity.ts'
import {
  listOperators,
  type OperatorCommand,
  type OperatorEvent,
  type Operators,
  operatorEvents,
  operators,
} from '@leastwise/membership/operator/operators.ts'
import { describeReachOfOperator } from '../../secrets/reach.ts'
import type { StatePart } from '../../state-part.ts'
import { withWhy } from '../../wording/wording.ts'
import { isCertificateRevoked, type Makers } from './makers.ts'
import { type OperatorLimits, rightsOf } from './rights.ts'

const listActiveOperators = (state: Operators) => listOperators(state).filter(({ eviction }) => eviction === null)

/** Drops operators without an eviction. Managers then refuse their certificates as unknown. */
export interface ForgetOperatorsCommand {
  readonly type: 'forget'
  readonly operatorIds: readonly NodeId[]
}

/** The operators and their certificates. */
export const operatorsStatePart: StatePart<
  Operators,
  ForgetOperatorsCommand | OperatorCommand,
  OperatorEvent,
  { readonly rights: OperatorLimits; readonly makers: Makers }
> = {
  ...operators,
  decide(state, command) {
    if (command.type !== 'forget') return operators.decide(state, command)
    return command.operatorIds.length === 0 ? [] : [{ type: 'operators-pruned', operatorIds: command.operatorIds }]
  },
  history: operatorEvents,
  *readers(state, question) {
    const { cluster, now } = question
    for (const { operatorId, name, certificates } of listActiveOperators(state)) {
      const why = describeReachOfOperator(question, rightsOf(cluster.rights, operatorId))
      if (
        why !== null &&
        certificates.some(({ notAfter, serial }) => notAfter > now && !isCertificateRevoked(cluster.makers, serial))
      )
        yield withWhy({ kind: 'operator', id: name }, why)
    }
  },
  incidents: {
    // Operators are not removed automatically, because the operator who recovers the cluster may be one of them.
    breakIn: (state, { isManager }) =>
      (isManager ? listActiveOperators(state) : []).map(({ operatorId, name }) => ({
        step: {
          kind: 'operator',
          id: operatorId,
          why: `the manager may have issued an identity for the operator ${name}`,
          command: ['operator', 'rm', operatorId],
        },
      })),
    *restore(state) {
      if (listActiveOperators(state).length > 0)
        yield {
          step: {
            kind: 'operator',
            id: 'all',
            why: 'Operators who were removed since have access again. Remove them',
            command: ['operator', 'ls'],
          },
        }
    },
    retirement: { unaffected: 'Operators keep their own keys. The root rotation ends their certificates.' },
  },

  kinds: {
    'operator-admitted': { effect: 'gives' },
    'operator-certificate-recorded': { effect: 'gives' },
    'operator-evicted': { effect: 'takes' },
    'operators-pruned': { effect: 'gives' },
    'operator-restored': { effect: 'snapshot-only' },
  },
}
