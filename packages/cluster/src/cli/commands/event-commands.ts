import type { MetricsAnswer } from '../../contract/answers.ts'
import type { ManagerEvent } from '../../contract/events.ts'
import { command, type OperatorCommand } from '../flags/command.ts'
import { lineOf } from '../output/announce.ts'

export const eventCommands: readonly OperatorCommand[] = [
  command<ManagerEvent>({
    name: 'events',
    usage: 'events [--follow]',
    summary: 'print recent events of the manager, and with --follow new ones; with --json one object a line',
    options: { follow: { type: 'boolean' } },
    ask: (given) => ({ path: 'events', query: given.options['follow'] === true ? { follow: '' } : {}, inParts: true }),
    show: lineOf,
  }),
  command<MetricsAnswer>({
    name: 'metrics',
    summary: 'print counters and gauges of the cluster and this manager, in the text format of Prometheus',
    pem: ['text'],
    show: ({ text }) => text.trimEnd(),
  }),
]
