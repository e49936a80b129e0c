import { abortRootRotation, type RootAnswer, readRootStatus, rotateRoot } from '@leastwise/contract'
import type { OperatorCommand, OutputStyle } from '../flags/command.ts'
import { describeRootRotation } from '../output/root-in-words.ts'
import { formatTable } from '../output/table.ts'
import { buildRequest, defineCommand } from './define-command.ts'

const formatRootStatus = (root: RootAnswer, style: OutputStyle): string =>
  [
    ...describeRootRotation(root, style),
    ...(root.stragglers.length === 0
      ? []
      : [
          '',
          formatTable(
            ['BEHIND', 'REASON', 'ASKED'],
            root.stragglers.map(({ nodeId, reason, asks }) => [nodeId, reason, String(asks)]),
          ),
        ]),
  ].join('\n')

export const rootCommands: readonly OperatorCommand[] = [
  defineCommand(rotateRoot, {
    name: 'root rotate',
    usage: 'root rotate [--exposed] [--evict-after 7d] [--token-overlap 1d] [--ca-cert FILE [--ca-key FILE]]',
    summary: 'rotate the root; nodes renew by themselves, and those that do not are waited for, or removed',
    ask: async (input, { given }) => {
      const { readSuppliedCaFlags } = await import('../flags/ca/own-ca-flags.ts')
      const { certificates, privateKey = null } = readSuppliedCaFlags(given) ?? {}
      return buildRequest(rotateRoot, {
        ...input,
        ...(certificates === undefined ? {} : { certificates }),
        ...(privateKey === null ? {} : { privateKey }),
      })
    },
    show: formatRootStatus,
    notice: ({ joinRules }) =>
      [
        ...(joinRules === undefined
          ? []
          : [
              `The new root changes the digest with which workers join by ${joinRules.join(', ')}. When the root is replaced, give them the new --cluster from leastwise join-rule ls; the old one works as long as the old join tokens.`,
            ]),
        "When the root is replaced, make a new backup, also of the manager's database or disk. No node would trust the restore of an older one.",
      ].join(' '),
  }),
  defineCommand(readRootStatus, {
    name: 'root status',
    summary: 'show how far the root rotation is, how long it takes, and what holds it up',
    show: formatRootStatus,
  }),
  defineCommand(abortRootRotation, {
    name: 'root abort',
    summary: 'return to the old root; nodes that have renewed do it again',
    show: formatRootStatus,
  }),
]
