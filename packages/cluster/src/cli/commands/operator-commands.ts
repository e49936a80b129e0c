import type { OperatorAnswer, OperatorIdentityAnswer } from '../../contract/answers.ts'
import { ClusterError } from '../../errors.ts'
import { command, durationOf, type Given, type OperatorCommand } from '../flags/command.ts'

async function csrOf(given: Given): Promise<string> {
  // The certificate code loads lazily, since loading it takes longer than most commands do.
  const { namedPem } = await import('../flags/file-flags.ts')
  const csr = namedPem(given, 'csr', 'certificate request')
  if (csr === null) throw new ClusterError('USAGE', 'the request of the operator is missing; name its file with --csr')
  return csr
}

export const identityCommands: readonly OperatorCommand[] = [
  command<OperatorIdentityAnswer>({
    name: 'operator issue',
    usage: 'operator issue NAME --csr FILE [--valid 8h]',
    summary: 'give a person or a tool an identity for this cluster; append what is printed to their identity file',
    options: { csr: { type: 'string' }, valid: { type: 'string' } },
    positionals: 1,
    ask: async (given) => {
      const lifetimeMs = durationOf(given, 'valid')
      return { path: 'operator/issue', body: { name: given.positionals[0], csr: await csrOf(given), lifetimeMs } }
    },
    pem: ['certificate', 'trustBundle', 'evictions'],
    show: ({ certificate, trustBundle, evictions = '' }) => (certificate + trustBundle + evictions).trimEnd(),
  }),
  command<readonly OperatorAnswer[]>({
    name: 'operator ls',
    summary: 'list the operators',
    show: (operators, { instant, list }) =>
      list(
        ['ID', 'NAME', 'STATE', 'VALID UNTIL'],
        operators.map(({ id, name, state, notAfter }) => [id, name, state, instant(notAfter)]),
        'Nobody has an identity of an operator. How to give one: leastwise help operator issue',
      ),
  }),
  command<{ readonly id: string }>({
    name: 'operator rm',
    summary: 'remove an operator, at once and at every manager',
    argument: 'operator',
    show: ({ id }) => id,
  }),
]
