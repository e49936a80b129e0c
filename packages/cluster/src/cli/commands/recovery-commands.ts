import type { ApprovedAnswer, ClusterSettingsAnswer, WaitingNodeAnswer } from '../../contract/answers.ts'
import { formatDuration } from '../../system/duration.ts'
import { command, countOf, durationOf, type OperatorCommand, textOf } from '../flags/command.ts'

const NO_GRACE = 'none'

const show = ({ nodeCertificateLifetimeMs, recoveryGraceMs, overlong, taskHistory }: ClusterSettingsAnswer): string =>
  [
    `certificates    ${formatDuration(nodeCertificateLifetimeMs)}${overlong === 0 ? '' : `, ${overlong} node(s) have a longer one and renew`}`,
    `recovery grace  ${recoveryGraceMs === 0 ? 'none' : formatDuration(recoveryGraceMs)}`,
    ...(taskHistory === undefined ? [] : [`task history    ${taskHistory} ended task(s)`]),
  ].join('\n')

const string = { type: 'string' } as const

export const recoveryCommands: readonly OperatorCommand[] = [
  command<ClusterSettingsAnswer>({
    name: 'cluster update',
    usage: 'cluster update [--cert-lifetime 30d] [--recovery-grace 7d|none] [--task-history 10000]',
    summary:
      'change the lifetime of certificates, the grace period of expired nodes, and the number of ended tasks that are remembered',
    options: { 'cert-lifetime': string, 'recovery-grace': string, 'task-history': string },
    ask: (given) => ({
      path: 'cluster/update',
      body: {
        certLifetimeMs: durationOf(given, 'cert-lifetime'),
        recoveryGraceMs: textOf(given, 'recovery-grace') === NO_GRACE ? 0 : durationOf(given, 'recovery-grace'),
        taskHistory: countOf(given, 'task-history'),
      },
    }),
    show,
  }),
  command<ClusterSettingsAnswer>({
    name: 'cluster settings',
    summary: 'show these settings',
    show,
  }),
  command<readonly WaitingNodeAnswer[]>({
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
  command<ApprovedAnswer>({
    name: 'node approve',
    summary: 'give a waiting node its identity again; an expired node has a day to fetch it',
    argument: 'node',
    show: ({ id, until }, { instant }) =>
      until === null ? `${id}  approved` : `${id}  approved until ${instant(until)}`,
  }),
]
