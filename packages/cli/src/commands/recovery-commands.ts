import {
  approveNode,
  type ClusterSettingsAnswer,
  formatDuration,
  listWaitingNodes,
  readSettings,
  updateSettings,
} from '@leastwise/contract'
import type { OperatorCommand } from '../flags/command.ts'
import { defineCommand } from './define-command.ts'

const formatClusterSettings = ({
  nodeCertificateLifetimeMs,
  recoveryGraceMs,
  overlong,
  taskHistory,
}: ClusterSettingsAnswer): string =>
  [
    `certificates    ${formatDuration(nodeCertificateLifetimeMs)}${overlong === 0 ? '' : `, ${overlong} node(s) have a longer one and renew`}`,
    `recovery grace  ${recoveryGraceMs === 0 ? 'none' : formatDuration(recoveryGraceMs)}`,
    ...(taskHistory === undefined ? [] : [`task history    ${taskHistory} ended task(s)`]),
  ].join('\n')

export const recoveryCommands: readonly OperatorCommand[] = [
  defineCommand(updateSettings, {
    name: 'cluster update',
    summary:
      'change the lifetime of certificates, the grace period of expired nodes, and the number of ended tasks that are remembered',
    show: formatClusterSettings,
  }),
  defineCommand(readSettings, {
    name: 'cluster settings',
    summary: 'show these settings',
    show: formatClusterSettings,
  }),
  defineCommand(listWaitingNodes, {
    name: 'node waiting',
    summary: 'list the nodes that wait for approval: they came back too late, or two machines use their identity',
    show: (nodes, { instant, list }) =>
      list(
        ['ID', 'ROLE', 'EXPIRED', 'ASKED', 'APPROVED UNTIL'],
        nodes.map(({ id, role, notAfter, askedAt, approvedUntil }) => [
          id,
          role,
          instant(notAfter),
          instant(askedAt),
          instant(approvedUntil),
        ]),
        'No node waits for approval.',
      ),
  }),
  defineCommand(approveNode, {
    name: 'node approve',
    summary: 'give a waiting node its identity again; an expired node has a day to fetch it',
    show: ({ id, until }, { instant }) =>
      until === null ? `${id}  approved` : `${id}  approved until ${instant(until)}`,
  }),
]
