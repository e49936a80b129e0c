import {
  type ApprovedAnswer,
  approveNode,
  ClusterError,
  encodeRequest,
  errorCodeOf,
  listWaitingNodes,
  type WaitingNodeAnswer,
} from '@leastwise/contract'
import { callManager, listFromManager, type RemoteManager } from '@leastwise/operator'
import { type OperatorCommand, readStringOption } from '../../flags/command.ts'
import { buildRequest, defineCommand } from '../define-command.ts'

/** The codes for a node that has stopped waiting, or has got a second key, since the list was read. */
const SKIPPED_CODES: ReadonlySet<string> = new Set(['NOT_FOUND', 'PEER_DUPLICATED', 'RECOVERY_UNKNOWN'])

/** The reasons that `--all` can take. The others mean that two machines claim one id, which needs a look at each. */
const BULK_REASONS: readonly string[] = ['joined', 'expired', 'renewed', 'removal-reported']
const MAX_NAMED_NODES = 3
const STOLEN_CAUTION =
  'Caution: a node that is suspended, or whose removal was reported, may be a stolen one; approve only the machines that you know, and remove the others with node rm'

/** Says which workers or managers of the zone still wait, and how to approve them. */
function describeSkipped(reason: string, nodes: readonly WaitingNodeAnswer[]): string {
  const ids = nodes.slice(0, MAX_NAMED_NODES).map(({ id }) => id)
  const more = nodes.length > ids.length ? ` and ${nodes.length - ids.length} more` : ''
  const isBulk = BULK_REASONS.includes(reason) && nodes.every(({ role }) => role === 'worker')
  const remedy = isBulk
    ? `to approve them, repeat the command with --reason ${reason}`
    : 'decide on each in node waiting'
  return `skipped ${nodes.length} waiting node(s) with the reason ${reason}: ${ids.join(', ')}${more}; ${remedy}`
}

/** Approves the workers of a zone that wait for one reason. A known id has labels and grants, so it is not the default. */
async function* approveAll(
  manager: string | RemoteManager,
  { zone, reason }: { readonly zone: string; readonly reason: string },
  note: (text: string) => void,
): AsyncGenerator<ApprovedAnswer, void, void> {
  const waiting = await listFromManager<WaitingNodeAnswer>(manager, { list: listWaitingNodes.path, filters: [] })
  const due = waiting.filter((one) => (one.zone ?? '') === zone && (one.approvedUntil ?? 0) <= Date.now())
  if (due.some((one) => one.reason === 'removal-reported')) note(STOLEN_CAUTION)
  const skipped = new Map<string, WaitingNodeAnswer[]>()
  for (const node of due) {
    const { id, role, reason: own = 'expired' } = node
    if (own !== reason || role !== 'worker') {
      skipped
        .set(own, skipped.get(own) ?? [])
        .get(own)
        ?.push(node)
      continue
    }
    try {
      yield await callManager<ApprovedAnswer>(manager, encodeRequest(approveNode, { id, zone }))
    } catch (error) {
      if (!SKIPPED_CODES.has(errorCodeOf(error) ?? '')) throw error
    }
  }
  for (const [own, nodes] of skipped) note(describeSkipped(own, nodes))
}

export const approveCommand: OperatorCommand = {
  ...defineCommand(approveNode, {
    name: 'node approve',
    usage: 'node approve NODE [--zone NAME] | node approve --all --zone NAME [--reason REASON]',
    summary: 'give a waiting node its identity again; an expired node has a day to fetch it',
    flags: [
      [
        '--all',
        'approve each waiting worker of that zone that has joined after a restored backup, and name the others',
      ],
      ['--reason REASON', 'with --all: take the workers that wait as expired, renewed or removal-reported instead'],
    ],
    ask: (input, { given }) => {
      const [{ zone }, reason] = [input, readStringOption(given, 'reason')]
      if ((given.options['all'] === true) === (given.positionals.length === 1))
        throw new ClusterError('USAGE', 'give either the id of a node, or --all')
      if (reason !== undefined && (given.positionals.length === 1 || !BULK_REASONS.includes(reason)))
        throw new ClusterError('USAGE', `--reason goes with --all; give one of ${BULK_REASONS.join(', ')}`)
      if (given.positionals.length === 1) return buildRequest(approveNode, input)
      if (zone === undefined)
        throw new ClusterError(
          'USAGE',
          "--all needs a zone; give --zone NAME, or --zone '' for the nodes without a zone",
        )
      return {
        parts: async function* (target, note) {
          yield* approveAll(await target(), { zone, reason: reason ?? 'joined' }, note)
        },
      }
    },
    show: ({ id, until }, { instant }) =>
      until === null ? `${id}  approved` : `${id}  approved until ${instant(until)}`,
  }),
  hasOptionalArgument: true,
}
