import {
  demoteNode,
  dismissRestore,
  drainNode,
  evictNode,
  formatLabels,
  inspectNode,
  labelNode,
  listNodes,
  type NodeLossAnswer,
  pinManagerKey,
  promoteNode,
  type RoleAnswer,
  readEvictions,
  renewNode,
  type UnpinningAnswer,
  undrainNode,
} from '@leastwise/contract'
import { quoteForShell } from '@leastwise/contract/system/quote-for-shell.ts'
import type { OperatorCommand } from '../../flags/command.ts'
import { formatNodeDetails, formatNodes } from '../../output/node-table.ts'
import { formatRemainingSteps } from '../../output/remaining-steps.ts'
import { defineCommand } from '../define-command.ts'

const formatRoleChange = ({ id, role, cutSessions }: RoleAnswer): string =>
  `${id}  ${role}  ${cutSessions} connection(s) cut`

const formatRetirementNotice = ({ steps }: NodeLossAnswer): string | null =>
  steps === undefined ? null : `the manager knew keys that are now replaced:\n${formatRemainingSteps(steps)}`

/** Tells the operator what to do after a manager's pinned key (a key that renewals keep) was replaced. */
export const formatPinnedKeyReplacedNotice = ({ unpinned }: UnpinningAnswer): string | null =>
  unpinned === undefined
    ? null
    : 'this manager has another key now; run leastwise node pin, and sign what it prints, or workers that ask their operators do not believe it'

export const nodeCommands: readonly OperatorCommand[] = [
  defineCommand(promoteNode, {
    name: 'node promote',
    summary: 'promote a node to manager; it gets a new certificate, and the old ones are revoked',
    show: formatRoleChange,
    notice: () =>
      'its tasks go on, and it gets no new ones. It becomes no manager by itself: start one with leastwise manager',
  }),
  defineCommand(demoteNode, {
    name: 'node demote',
    summary: 'demote a manager to worker; it loses access to the log at once',
    show: formatRoleChange,
    notice: formatRetirementNotice,
  }),
  defineCommand(readEvictions, {
    name: 'node evictions',
    summary: 'list removed nodes and revoked certificates, and until when they are remembered',
    show: ({ nodes, certificates }, { instant, list }) =>
      list(
        ['NODE OR SERIAL', 'REASON', 'SINCE', 'REMEMBERED UNTIL'],
        [
          ...nodes.map(({ id, reason, at, until }) => [id, reason, instant(at), instant(until)]),
          ...certificates.map(({ serial, reason, at, until }) => [serial, reason, instant(at), instant(until)]),
        ],
        'No node and no certificate is refused.',
      ),
  }),
  defineCommand(listNodes, {
    name: 'node ls',
    summary: 'list the members of the cluster',
    show: formatNodes,
  }),
  defineCommand(inspectNode, {
    name: 'node inspect',
    summary: 'show everything about a node: its state, how many tasks it has, and what it can run',
    show: formatNodeDetails,
  }),
  defineCommand(labelNode, {
    name: 'node label',
    summary: 'set or remove labels of a node',
    show: ({ id, labels }) => `${id}  ${formatLabels(labels) || '-'}`,
  }),
  defineCommand(drainNode, {
    name: 'node drain',
    summary: 'give a worker no new tasks; its tasks run to their end, and replicas of services move',
    show: ({ id }) => id,
    notice: ({ id, activeTasks }) =>
      activeTasks > 0
        ? `${activeTasks} task(s) of the node have not ended yet; to see them: leastwise task ls --filter node=${id}`
        : null,
  }),
  defineCommand(undrainNode, {
    name: 'node undrain',
    summary: 'end a drain: the worker gets new tasks again',
    show: ({ id }) => id,
  }),
  defineCommand(pinManagerKey, {
    name: 'node pin',
    summary: "keep this manager's key when it renews its certificate, and print the fingerprint for trust managers",
    show: ({ key }) => quoteForShell(key),
  }),
  defineCommand(dismissRestore, {
    name: 'cluster dismiss-restore',
    summary: 'end the warning about a restore or a rollback, after you have checked what was lost',
    show: () => 'dismissed',
  }),
  defineCommand(renewNode, {
    name: 'node renew',
    summary: 'ask a node to renew its certificate now, with a new key',
    notice: formatPinnedKeyReplacedNotice,
    show: (asked) => asked.id,
  }),
  defineCommand(evictNode, {
    name: 'node rm',
    summary: 'remove a node: its connections are cut, and its certificate is revoked',
    show: (removed) => `${removed.id}  ${removed.cutSessions} connection(s) cut`,
    notice: (removed) =>
      removed.suspended === undefined
        ? formatRetirementNotice(removed)
        : `these workers are now suspended, because the removed machine may have had their token: ${removed.suspended.join(', ')}. Approve each one whose machine you know: leastwise node approve ID`,
  }),
]
