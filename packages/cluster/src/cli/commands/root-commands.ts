import type { RootAnswer } from '../../contract/answers.ts'
import { abortRootRotation, readRoot, rotateRoot } from '../../contract/operations/root.ts'
import { formatDuration } from '../../system/duration.ts'
import type { OperatorCommand, Style } from '../flags/command.ts'
import { rootInWords } from '../output/root-in-words.ts'
import { table } from '../output/table.ts'
import { command, requestOf } from './define-command.ts'

/** Formats the root status as the first release did, because scripts read that format. */
const inCodes = (root: RootAnswer): readonly string[] => [
  `phase      ${root.phase}`,
  `nodes      ${root.converged} of ${root.affected} have come over, ${root.remaining} have not`,
  `pace       ${root.pacePerSecond.toFixed(1)} a second`,
  `ends in    ${root.etaMs === null ? 'unknown: it waits for nodes that are not there' : formatDuration(root.etaMs)}`,
  `abort      ${root.abort}`,
  ...root.blockers.map(({ code, fatal, nodes }) => `${fatal ? 'blocked by' : 'beware of '} ${code} ${nodes.join(' ')}`),
]

const show = (root: RootAnswer, style: Style): string =>
  [
    ...(style.isForScripts ? inCodes(root) : rootInWords(root, style)),
    ...(root.stragglers.length === 0
      ? []
      : [
          '',
          table(
            ['BEHIND', 'REASON', 'ASKED'],
            root.stragglers.map(({ nodeId, reason, asks }) => [nodeId, reason, String(asks)]),
          ),
        ]),
  ].join('\n')

export const rootCommands: readonly OperatorCommand[] = [
  command(rotateRoot, {
    name: 'root rotate',
    usage: 'root rotate [--exposed] [--evict-after 7d] [--token-overlap 1d] [--ca-cert FILE [--ca-key FILE]]',
    summary: 'replace the root; nodes renew by themselves, and those that do not are waited for, or removed',
    ask: async (input, { given }) => {
      const { ownCaOf } = await import('../flags/own-ca-flags.ts')
      const { certificates, privateKey = null } = ownCaOf(given) ?? {}
      return requestOf(rotateRoot, {
        ...input,
        ...(certificates === undefined ? {} : { certificates }),
        ...(privateKey === null ? {} : { privateKey }),
      })
    },
    show,
  }),
  command(readRoot, {
    name: 'root status',
    summary: 'show how far the root rotation is, how long it takes, and what holds it up',
    show,
  }),
  command(abortRootRotation, {
    name: 'root abort',
    summary: 'return to the old root; nodes that have renewed do it again',
    show,
  }),
]
