import {
  type ClusterSettingsAnswer,
  formatDuration,
  listWaitingNodes,
  readSettings,
  updateSettings,
} from '@leastwise/contract'
import type { OperatorCommand } from '../../flags/command.ts'
import { defineCommand } from '../define-command.ts'
import { approveCommand } from './approve-command.ts'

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
    summary:
      'list the nodes that wait for approval: after an expiry or a restore, or because two machines use their identity',
    show: (nodes, { instant, list }) =>
      list(
        ['ID', 'ROLE', 'EXPIRED', 'ASKED', 'APPROVED UNTIL', 'ZONE', 'WHY'],
        nodes.map(({ id, role, notAfter, askedAt, approvedUntil, zone, reason = 'expired' }) => [
          id,
          role,
          instant(reason === 'expired' || reason === 'duplicated' ? notAfter : null),
          instant(askedAt),
          instant(approvedUntil),
          zone ?? '-',
          reason,
        ]),
        'No node waits for approval.',
      ),
  }),
  approveCommand,
]
