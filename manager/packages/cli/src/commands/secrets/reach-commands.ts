import { explainSecret, findBlastRadius, type SecretReader } from '@leastwise/contract'
import type { OperatorCommand } from '../../flags/command.ts'
import { defineCommand } from '../define-command.ts'

const formatSecretReader = (reader: SecretReader): string => {
  if (reader.kind === 'workers')
    return `${reader.count} worker(s) of ${reader.zone === undefined ? 'no zone' : `zone ${reader.zone}`}`
  return reader.kind === 'task' ? `task ${reader.id} on ${reader.nodeId}` : `${reader.kind} ${reader.id}`
}

export const reachCommands: readonly OperatorCommand[] = [
  defineCommand(explainSecret, {
    name: 'secret explain',
    summary: 'show who can read a secret, and why',
    show: ({ readers }, { list }) =>
      list(
        ['WHO', 'WHY'],
        readers.map((reader) => [formatSecretReader(reader), reader.why]),
        'Nobody can read it.',
      ),
  }),
  defineCommand(findBlastRadius, {
    name: 'node blast-radius',
    summary: 'show what to rotate if this node is compromised; with --change, remove it and revoke its access at once',
    show: ({ steps }, { list }) =>
      list(
        ['WHAT', 'WHY', 'TO CHANGE IT'],
        steps.map(({ kind, id, why, command: words, done }) => [
          `${kind} ${id}`,
          why,
          words.length === 0 ? 'not needed' : done === true ? 'done' : ['leastwise', ...words].join(' '),
        ]),
        'Nothing of this node is of any use to a thief.',
      ),
  }),
]
