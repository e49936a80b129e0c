import type { RemovalAnswer } from '../answers/common.ts'
import type { OperatorAnswer, OperatorIdentityAnswer } from '../answers/operators.ts'
import type { OperationCaller, Place, Reading } from '../calls/caller.ts'
import { type CallOperation, defineListOperation, type ListOperation, type NoFields } from '../calls/operation.ts'

/** The request for an operator's identity. */
export interface NewOperator {
  /** The operator's name. If an operator with this name exists, that operator gets an additional certificate. */
  readonly name: string
  /** The certificate request from `createIdentityFile` or `leastwise operator request`, in PEM. */
  readonly csr: string
  /** The lifetime of the certificate. The default is eight hours, and the maximum is one day. */
  readonly lifetimeMs?: number
}

export const issueOperator: CallOperation<NewOperator, OperatorIdentityAnswer> = {
  path: 'operator/issue',
  form: 'call',
  needs: 'all',
  method: 'operators.issue',
  fields: {
    name: { kind: 'name', argument: 'NAME' },
    csr: { kind: 'pem', flag: '--csr FILE', help: 'the output of operator request' },
    lifetimeMs: { kind: 'duration', optional: true, flag: '--valid 8h', help: 'its lifetime; at most a day' },
  },
}

export const listOperators: ListOperation<NoFields, OperatorAnswer> = defineListOperation({
  path: 'operator/ls',
  needs: 'read',
  method: 'operators.list',
  filters: [],
})

export const removeOperator: CallOperation<{ readonly operator: string }, RemovalAnswer> = {
  path: 'operator/rm',
  form: 'call',
  needs: 'all',
  method: 'operators.remove',
  fields: { operator: { kind: 'name', argument: 'OPERATOR' } },
}

/** Concatenates the PEM blocks that an operator appends to the identity file. */
export const formatIssuedIdentity = ({ certificate, trustBundle, evictions = '' }: OperatorIdentityAnswer): string =>
  certificate + trustBundle + evictions

/** The calls for operators on other machines. */
export interface OperatorMethods<Where extends Place = 'here'> {
  /**
   * Signs an operator's certificate request. The operator appends `pem` to the identity file. The answer contains
   * nothing secret.
   */
  readonly issue: (operator: NewOperator) => Promise<OperatorIdentityAnswer & { readonly pem: string }>
  readonly list: () => Reading<Where, readonly OperatorAnswer[]>
  /** Removes an operator by name or id. All managers refuse the operator at once. */
  readonly remove: (operator: string) => Promise<void>
}

export const createOperatorIdentityMethods = <Where extends Place>({
  call,
  list,
}: OperationCaller<Where>): OperatorMethods<Where> => ({
  issue: async (operator) => {
    const issued = await call(issueOperator, {}, operator)
    return { ...issued, pem: formatIssuedIdentity(issued) }
  },
  list: (...filter) => list(listOperators, ...filter),
  remove: async (operator) => {
    await call(removeOperator, { operator })
  },
})
