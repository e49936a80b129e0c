import { formatDuration, type RootAnswer } from '@leastwise/contract'
import type { OutputStyle } from '../flags/command.ts'

type RotationBlocker = RootAnswer['blockers'][number]

/** The text that explains each phase of a root rotation to an operator. */
const ROTATION_PHASE_TEXTS: Readonly<Record<RootAnswer['phase'], string>> = {
  idle: 'There is no root rotation. To replace the root: leastwise root rotate',
  planned: 'The root rotation is planned.',
  'cross-signed': 'Nodes are told to trust the new root, too.',
  reissuing: 'Nodes get certificates of the new root.',
  reverting: 'The rotation was aborted. Nodes get certificates of the old root again.',
  finishing: 'The root is replaced. Join tokens of the old one still work.',
}

const ROTATION_ABORT_HINTS: Readonly<Record<RootAnswer['abort'], string>> = {
  free: 'To return to the old root: leastwise root abort',
  reverts: 'To return to the old root, for which nodes renew again: leastwise root abort',
  'too-late': '',
}

const ROTATION_BLOCKER_TEXTS: Readonly<Record<RotationBlocker['code'], string>> = {
  'dead-nodes': 'These nodes are away. Bring them back, or remove them with leastwise node rm',
  'external-ca-unreachable': 'The external CA does not answer',
  'root-key-elsewhere': 'The managers do not have the key of the root: whoever has it has to sign the new one',
  'root-vouches-for-none': 'The present root may not sign another CA, so it cannot be replaced without an interruption',
  'root-ends-soon': 'The present root ends before a new certificate would',
  'bridge-pending': 'Nodes that were away may still need the root before the present one',
  'too-many-stragglers':
    'More nodes are missing than may be removed. Bring them back, or remove them with leastwise node rm',
}

const MAX_NAMED_NODES = 3

function nameSomeNodes(nodeIds: readonly string[]): string {
  const names = nodeIds.slice(0, MAX_NAMED_NODES).join(', ')
  const unnamedCount = nodeIds.length - MAX_NAMED_NODES
  return unnamedCount > 0 ? `${names} and ${unnamedCount} more (--json has all)` : names
}

/** Describes the progress of the root rotation, and the operator's possible next steps. */
export function describeRootRotation(root: RootAnswer, { instant }: Pick<OutputStyle, 'instant'>): readonly string[] {
  const { phase, affected, converged, remaining, etaMs, abort, blockers } = root
  const isBlocked = blockers.some(({ fatal }) => fatal)
  const areTooMany = blockers.some(({ code }) => code === 'too-many-stragglers')
  const rest = etaMs === null || isBlocked ? '' : `, and the others need ${formatDuration(Math.max(etaMs, 1000))}`
  const renewed = `${converged} of ${affected} ${affected === 1 ? 'node' : 'nodes'} ${converged === 1 ? 'has' : 'have'} renewed`
  return [
    ROTATION_PHASE_TEXTS[phase],
    ...(phase === 'idle' ? [] : [`${renewed}${remaining === 0 ? '' : rest}.`, ROTATION_ABORT_HINTS[abort]]),
    ...blockers.map(({ code, fatal, nodes, until }) => {
      // The line for `dead-nodes` is omitted if there is a line for `too-many-stragglers`, which lists the same nodes.
      if (code === 'dead-nodes' && areTooMany) return ''
      const which = nodes.length === 0 ? '' : `: ${nameSomeNodes(nodes)}`
      const end = code === 'dead-nodes' ? '. They are removed at' : ', until'
      return `${fatal ? (phase === 'idle' ? 'It would wait. ' : 'It waits. ') : ''}${ROTATION_BLOCKER_TEXTS[code]}${which}${until === null ? '' : `${end} ${instant(until)}`}`
    }),
  ].filter((line) => line !== '')
}
