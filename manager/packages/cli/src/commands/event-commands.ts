import { followEvents, readMetrics } from '@leastwise/contract'
import type { OperatorCommand } from '../flags/command.ts'
import { formatEventLine } from '../output/event-lines.ts'
import { defineCommand } from './define-command.ts'

export const eventCommands: readonly OperatorCommand[] = [
  defineCommand(followEvents, {
    name: 'events',
    summary: 'print recent events of the manager, and with --follow new ones; with --json one object a line',
    show: formatEventLine,
  }),
  defineCommand(readMetrics, {
    name: 'metrics',
    summary: 'print counters and gauges of the cluster and this manager, in the text format of Prometheus',
    pem: ['text'],
    show: ({ text }) => text.trimEnd(),
  }),
]
