import type { BlastRadiusAnswer, SecretExplained, SecretReader } from '../../contract/answers.ts'
import { command, type OperatorCommand } from '../flags/command.ts'

const readerInWords = (reader: SecretReader): string => {
  if (reader.kind === 'workers')
    return `${reader.count} worker(s) of ${reader.zone === undefined ? 'no zone' : `zone ${reader.zone}`}`
  return reader.kind === 'task' ? `task ${reader.id} on ${reader.nodeId}` : `${reader.kind} ${reader.id}`
}

export const reachCommands: readonly OperatorCommand[] = [
  command<SecretExplained>({
    name: 'secret explain',
    usage: 'secret explain NAME|ID',
    summary: 'show who can read a secret, and why',
    argument: 'secret',
    show: ({ readers }, { list }) =>
      list(
        ['WHO', 'WHY'],
        readers.map((reader) => [readerInWords(reader), reader.why]),
        'Nobody can read it.',
      ),
  }),
  command<BlastRadiusAnswer>({
    name: 'node blast-radius',
    usage: 'node blast-radius NODE [--change]',
    summary: 'show what to change if this node was stolen; with --change, remove it and revoke tokens at once',
    options: { change: { type: 'boolean' } },
    positionals: 1,
    ask: (given) => ({
      path: 'node/blast-radius',
      body: { node: given.positionals[0], change: given.options['change'] === true },
    }),
    show: ({ steps }, { command: called, list }) =>
      list(
        ['WHAT', 'WHY', 'TO CHANGE IT'],
        steps.map(({ kind, id, why, command: words, done }) => [
          `${kind} ${id}`,
          why,
          done === true ? 'done' : [called, ...words].join(' '),
        ]),
        'Nothing of this node is of any use to a thief.',
      ),
  }),
]
