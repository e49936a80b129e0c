import type { RemovalAnswer } from '../answers/common.ts'
import type { OperatorAnswer, OperatorIdentityAnswer, OperatorRemoval, OperatorRights } from '../answers/operators.ts'
import type { OperationCaller, Place, Reading } from '../calls/caller.ts'
import { type CallOperation, defineListOperation, type ListOperation, type NoFields } from '../calls/operation.ts'
import { refuseUndefinedOptions, validateOptions } from '../system/options/options.ts'
import { warnOnce } from '../system/warn-once.ts'

/** The request for an operator's identity. */
export interface NewOperator extends OperatorRights {
  /**
   * The operator's name. If an operator with this name exists, that operator gets an additional certificate, and keeps
   * its rights.
   */
  readonly name: string
  /** The certificate request from `createIdentityFile` or `leastwise operator request`, in PEM. */
  readonly csr: string
  /**
   * The lifetime of the certificate. The default is eight hours, and the maximum is one day. With `readOnly` or
   * `publishOnly`, the maximum is the lifetime of a node's certificate.
   */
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
    lifetimeMs: {
      kind: 'duration',
      optional: true,
      flag: '--valid 8h',
      help: "its lifetime; at most a day, or a node's if it is read-only",
    },
    zone: { kind: 'string', optional: true, flag: '--zone ZONE', help: 'it can change only what belongs to this zone' },
    ownZoneOnly: {
      kind: 'boolean',
      optional: true,
      flag: '--own-zone-only',
      help: 'with --zone: it sees no other zone',
    },
    publishOnly: { kind: 'boolean', optional: true, flag: '--publish-only', help: 'it can only send signed metadata' },
    readOnly: { kind: 'boolean', optional: true, flag: '--read-only', help: 'it can change nothing' },
  },
}

export const listOperators: ListOperation<NoFields, OperatorAnswer> = defineListOperation({
  path: 'operator/ls',
  needs: 'read',
  method: 'operators.list',
  filters: [],
})

/** The answer has only the id if the operator has left nothing, and `revoke` is not set. */
export const removeOperator: CallOperation<
  { readonly operator: string; readonly revoke?: boolean; readonly zone?: string },
  Partial<OperatorRemoval> & RemovalAnswer
> = {
  path: 'operator/rm',
  form: 'call',
  needs: 'all',
  method: 'operators.remove',
  fields: {
    operator: { kind: 'name', argument: 'OPERATOR' },
    revoke: {
      kind: 'boolean',
      optional: true,
      isSetByMethod: true,
      flag: '--revoke',
      help: 'also revoke the identities, join tokens and join rules that it has created',
    },
    zone: {
      kind: 'string',
      optional: true,
      flag: '--zone ZONE',
      help: 'only the operator and the credentials of this zone',
    },
  },
}

const formatSection = (heading: string, lines: readonly string[]): readonly string[] =>
  lines.length === 0 ? [] : [heading, ...lines.map((line) => `  ${line}`)]

export function formatCredential({ kind, id, operator, nodes }: OperatorRemoval['credentials'][number]): string {
  if (nodes !== undefined) return `${kind} ${id}, and its ${nodes} ${nodes === 1 ? 'node' : 'nodes'} with it`
  return `${kind} ${id}${operator === undefined ? '' : ` of the operator ${operator}`}`
}

const formatKey = ({ kind, id }: NonNullable<OperatorRemoval['keys']>[number]): string =>
  kind === 'root-key'
    ? `the key of the root ${id}: root rotate --exposed`
    : `the unlock key of the manager ${id}: autolock rotate`

/** Says what a removed operator has left. Returns null if there is nothing. */
export function describeOperatorRemoval({
  id,
  name,
  credentials = [],
  possible = [],
  nodes = [],
  spellings = [],
  keys = [],
  zones = [],
  zone,
  revoked,
}: Partial<OperatorRemoval> & RemovalAnswer): string | null {
  const who = name === undefined || /^\w[\w.:/@-]*$/.test(name) ? (name ?? id) : 'NAME'
  const heading =
    revoked === true
      ? 'These credentials have ended:'
      : `The operator has made credentials that still work. End them with operator rm ${who}${zone === undefined ? '' : ` --zone ${zone}`} --revoke:`
  const others = 'These credentials still work, and were made under its name or by jobs of its rule. Check each:'
  return (
    [
      ...formatSection(heading, credentials.map(formatCredential)),
      ...formatSection('The name was used in several zones. With --zone, a namesake keeps its credentials:', zones),
      ...formatSection(others, possible.map(formatCredential)),
      ...formatSection(
        'These are other spellings of the name. Repeat the command with each that is the same person:',
        spellings.map((one) => `"${one}"`),
      ),
      ...formatSection('The operator may know these keys. Replace each:', keys.map(formatKey)),
      ...formatSection(
        'These nodes have joined with its tokens. Remove those that you do not know with node rm:',
        nodes,
      ),
    ].join('\n') || null
  )
}

/** The join tokens of a removed rule's CI jobs that still work, and the nodes that have joined with such tokens. */
export interface LeftByJobs {
  readonly tokens: readonly string[]
  readonly nodes: readonly string[]
}

export const describeLeftByJobs = ({ tokens, nodes }: LeftByJobs): string =>
  [
    ...formatSection('Jobs of the rule have made join tokens that still work. End each with token revoke:', tokens),
    ...formatSection(
      'These nodes have joined with tokens of its jobs. Remove those that you do not know with node rm:',
      nodes,
    ),
  ].join('\n')

/** Refuses a limit that is `undefined`. An unset variable would otherwise give all rights. */
export function refuseUndefinedRights(method: string, given: OperatorRights): void {
  const limits = Object.entries({ ...given }).filter(([name]) =>
    ['ownZoneOnly', 'publishOnly', 'readOnly', 'zone'].includes(name),
  )
  refuseUndefinedOptions(method, Object.fromEntries(limits))
}

/** The requests by which a CI job becomes an operator. They need no identity, and are not operations. */
export const JOB_LOGIN_PATHS = { cluster: 'login/cluster', identity: 'login/identity' } as const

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
  /**
   * Removes an operator by name or id. All managers refuse the operator at once. The warning
   * `LEASTWISE_OPERATOR_CREDENTIALS` names the credentials that the operator has made and that still work.
   */
  readonly remove: (operator: string, options?: { readonly zone?: string }) => Promise<void>
  /**
   * Removes an operator, and ends the certificates, join tokens and join rules that it has made. The nodes of these
   * rules are evicted. The call also works for a week after `remove`. A name also covers what a user of `manager.as`
   * or an earlier CI job has made under that name. With `zone`, it covers only the operator and the credentials of that
   * zone. Look at `possible`, `spellings` and `keys` in the answer, which the call has not ended.
   */
  readonly revoke: (operator: string, options?: { readonly zone?: string }) => Promise<OperatorRemoval>
}

/** Refuses an undefined zone, because the call would then cover all zones. */
function checkZoneOption(method: string, options: { readonly zone?: string } = {}): { readonly zone?: string } {
  refuseUndefinedOptions(method, validateOptions(method, options, { zone: 'a string?' }))
  return options
}

export const createOperatorIdentityMethods = <Where extends Place>({
  call,
  list,
}: OperationCaller<Where>): OperatorMethods<Where> => ({
  issue: async (operator) => {
    refuseUndefinedRights('operators.issue', operator)
    const issued = await call(issueOperator, {}, operator)
    return { ...issued, pem: formatIssuedIdentity(issued) }
  },
  list: (...filter) => list(listOperators, ...filter),
  remove: async (operator, options) => {
    const left = describeOperatorRemoval(
      await call(removeOperator, { operator }, checkZoneOption('operators.remove', options)),
    )
    if (left !== null) warnOnce('LEASTWISE_OPERATOR_CREDENTIALS', left)
  },
  revoke: async (operator, options) =>
    (await call(
      removeOperator,
      { operator, revoke: true },
      checkZoneOption('operators.revoke', options),
    )) as OperatorRemoval,
})
