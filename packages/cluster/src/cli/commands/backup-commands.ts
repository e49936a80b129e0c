import { resolve } from 'node:path'
import type { BackupAnswer } from '../../contract/answers.ts'
import { command, type OperatorCommand } from '../flags/command.ts'

export const backupCommands: readonly OperatorCommand[] = [
  command<BackupAnswer>({
    name: 'backup',
    usage: 'backup FILE',
    summary: "write the manager's log and identity to a file, encrypted with its unlock key; autolock has to be on",
    positionals: 1,
    ask: (given) => ({ path: 'backup/create', body: { file: resolve(given.positionals[0] ?? '') } }),
    show: ({ file, entries, digest }) =>
      `${file}  up to entry ${entries}\n${digest}\n\nNote the digest elsewhere, and give it to restore --digest: without it, an older backup passes for this one.`,
  }),
]
