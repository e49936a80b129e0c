import { toHelpRows } from '../flags/flag-table.ts'
import {
  consoleFlags,
  jsonFlagRow,
  managerFlags,
  proofFlags,
  restoreFlags,
  workerFlags,
} from '../flags/process-flags.ts'
import { runFlags } from '../flags/run-flags.ts'
import type { ProcessHelp } from './process-help.ts'
import { trustCommandHelp } from './trust-help.ts'

export const processCommandHelp: readonly ProcessHelp[] = [
  {
    name: 'manager',
    usage: 'manager --data DIR --listen HOST:PORT [OPTION ...]',
    summary: 'run a manager until it is stopped; its first start bootstraps a cluster',
    options: toHelpRows(managerFlags),
  },
  {
    name: 'worker',
    usage: 'worker --data DIR --join HOST:PORT [OPTION ...]',
    summary: 'run a worker until it is stopped or removed',
    options: toHelpRows(workerFlags),
  },
  {
    name: 'run',
    usage: 'run --data DIR --join HOST:PORT [OPTION ...] -- PROGRAM [ARGUMENT ...]',
    summary: 'run one program with the secrets and the identity that are granted to this node',
    options: toHelpRows(runFlags),
  },
  {
    name: 'restore',
    usage: 'restore FILE --data DIR [OPTION ...] < UNLOCK-KEY',
    summary: 'restore a manager from a backup',
    options: toHelpRows(restoreFlags),
  },
  {
    name: 'console',
    usage: 'console [--port N]',
    summary: 'serve read-only web pages that show the cluster, and print their link',
    options: toHelpRows(consoleFlags),
  },
  {
    name: 'proof',
    usage: 'proof METHOD URL --data DIR [--body FILE]',
    summary: 'print the header that proves one HTTP request of a node, for curl -H',
    options: toHelpRows(proofFlags),
  },
  {
    name: 'operator request',
    usage: 'operator request --identity FILE',
    summary: 'generate a key in a new file, and print the CSR for operator issue',
    options: toHelpRows([['--identity FILE', 'the new file'], jsonFlagRow]),
  },
  ...trustCommandHelp,
  {
    name: 'completion',
    usage: 'completion bash|zsh',
    summary: 'print a script with which the shell completes commands and flags',
    options: [],
  },
]
