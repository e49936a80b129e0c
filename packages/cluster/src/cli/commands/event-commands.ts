import { followEvents, readMetrics } from '../../contract/operations/health.ts'
import type { OperatorCommand } from '../flags/command.ts'
import { isPrinted, lineOf } from '../output/announce.ts'
import { command } from './define-command.ts'

export const eventCommands: readonly OperatorCommand[] = [
  command(followEvents, {
    name: 'events',
    summary: 'print recent events of the manager, and with --follow new ones; with --json one object a line',
    show: lineOf,
    isPrinted,
  }),
  command(readMetrics, {
    name: 'metrics',
    summary: 'print counters and gauges of the cluster and this manager, in the text format of Prometheus',
    pem: ['text'],
    show: ({ text }) => text.trimEnd(),
  }),
]
