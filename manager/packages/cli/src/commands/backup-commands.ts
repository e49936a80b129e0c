import { resolve } from 'node:path'
import { writeBackup } from '@leastwise/contract'
import type { OperatorCommand } from '../flags/command.ts'
import { buildRequest, defineCommand } from './define-command.ts'

export const backupCommands: readonly OperatorCommand[] = [
  defineCommand(writeBackup, {
    name: 'backup',
    summary: "write the manager's log and identity to a file, encrypted with its unlock key; autolock has to be on",
    ask: ({ file }) => buildRequest(writeBackup, { file: resolve(file) }),
    show: ({ file, entries, digest }) =>
      `${file}  up to entry ${entries}\n${digest}\n\nNote the digest elsewhere, and give it to restore --digest: without it, an older backup passes for this one.`,
  }),
]
