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
import type { OperatorCommand } from '../flags/command.ts'
import { buildRequest, defineCommand } from './define-command.ts'

/** The codes for a node that has stopped waiting, or has got a second key, since the list was read. */
const SKIPPED_CODES: ReadonlySet<string> = new Set(['NOT_FOUND', 'PEER_DUPLICATED', 'RECOVERY_UNKNOWN'])

/** Approves the nodes of a zone that the backup lacks. A known id has labels and grants, so it needs its own approval. */
async function* approveAll(manager: string | RemoteManager, zone: string): AsyncGenerator<ApprovedAnswer, void, void> {
  const waiting = await listFromManager<WaitingNodeAnswer>(manager, { list: listWaitingNodes.path, filters: [] })
  for (const { id } of waiting.filter((node) => node.reason === 'joined' && (node.zone ?? '') === zone))
    try {
      yield await callManager<ApprovedAnswer>(manager, encodeRequest(approveNode, { id, zone }))
    } catch (error) {
      if (!SKIPPED_CODES.has(errorCodeOf(error) ?? '')) throw error
    }
}

export const approveCommand: OperatorCommand = {
  ...defineCommand(approveNode, {
    name: 'node approve',
    usage: 'node approve NODE [--zone NAME] | node approve --all --zone NAME',
    summary: 'give a waiting node its identity again; an expired node has a day to fetch it',
    flags: [['--all', 'approve each waiting node of that zone that has joined after a restored backup']],
    ask: (input, { given }) => {
      const { zone } = input
      if ((given.options['all'] === true) === (given.positionals.length === 1))
        throw new ClusterError('USAGE', 'give either the id of a node, or --all')
      if (given.positionals.length === 1) return buildRequest(approveNode, input)
      if (zone === undefined)
        throw new ClusterError(
          'USAGE',
          "--all needs a zone; give --zone NAME, or --zone '' for the nodes without a zone",
        )
      return {
        parts: async function* (target) {
          yield* approveAll(await target(), zone)
        },
      }
    },
    show: ({ id, until }, { instant }) =>
      until === null ? `${id}  approved` : `${id}  approved until ${instant(until)}`,
  }),
  hasOptionalArgument: true,
}
