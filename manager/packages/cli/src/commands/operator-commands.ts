import {
  ClusterError,
  describeOperatorRemoval,
  formatIssuedIdentity,
  issueOperator,
  listOperators,
  type OperatorRights,
  removeOperator,
} from '@leastwise/contract'
import type { OperatorCommand, ParsedArguments } from '../flags/command.ts'
import { buildRequest, defineCommand } from './define-command.ts'

async function readCsrFile(given: ParsedArguments): Promise<string> {
  // The certificate code loads lazily, since loading it takes longer than most commands do.
  const { readPemOption } = await import('../flags/file-flags.ts')
  const csr = readPemOption(given, 'csr', 'certificate request')
  if (csr === null) throw new ClusterError('USAGE', 'the request of the operator is missing; name its file with --csr')
  return csr
}

function formatRights({ zone, ownZoneOnly, readOnly, publishOnly }: OperatorRights): string {
  if (zone !== undefined) return `zone:${zone}${ownZoneOnly === true ? ',own-zone-only' : ''}`
  if (publishOnly === true) return 'publish-only'
  return readOnly === true ? 'read-only' : 'all'
}

export const identityCommands: readonly OperatorCommand[] = [
  defineCommand(issueOperator, {
    name: 'operator issue',
    summary: 'give a person or a tool an identity for this cluster; append what is printed to their identity file',
    ask: async (input, { given }) => buildRequest(issueOperator, { ...input, csr: await readCsrFile(given) }),
    pem: ['certificate', 'trustBundle', 'evictions'],
    show: (issued) => formatIssuedIdentity(issued).trimEnd(),
  }),
  defineCommand(listOperators, {
    name: 'operator ls',
    summary: 'list the operators',
    show: (operators, { instant, list }) =>
      list(
        ['ID', 'NAME', 'STATE', 'VALID UNTIL', 'RIGHTS', 'ISSUED BY'],
        operators.map(({ id, name, state, notAfter, rule, issuedBy, ...rights }) => [
          id,
          name,
          state,
          instant(notAfter),
          formatRights(rights),
          rule === undefined ? (issuedBy?.join(',') ?? '-') : `rule:${rule}`,
        ]),
        'There are no operators. To add one: leastwise help operator issue',
      ),
  }),
  defineCommand(removeOperator, {
    name: 'operator rm',
    summary: 'remove an operator, at once and at every manager',
    show: ({ id }) => id,
    notice: describeOperatorRemoval,
  }),
]
