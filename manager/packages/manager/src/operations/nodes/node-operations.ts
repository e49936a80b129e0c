import {
  ClusterError,
  dismissRestore,
  drainNode,
  evictNode,
  inspectNode,
  labelNode,
  listNodes,
  NODE_STATES,
  type NodeDetails,
  type NodeLossAnswer,
  parseNodeLabels,
  pinManagerKey,
  readEvictions,
  renewNode,
  undrainNode,
} from '@leastwise/contract'
import { evictionsIn } from '@leastwise/membership/eviction/eviction-book.ts'
import { listEvictions, listNodes as nodesIn } from '@leastwise/membership/membership/membership-state.ts'
import { pinKey, pinnedKeyReplacedFieldOf } from '../../ca/issuing/pinned-key.ts'
import { isSuspended, listSuspendedNodes } from '../../nodes/approval-reason.ts'
import { findNode } from '../../nodes/find-node.ts'
import { buildBanSubjectCommands } from '../../nodes/join-rules/reusable-jwts.ts'
import { buildLostNodeRemovalCommands, mayBeLostNode } from '../../nodes/restore/lost-node-removal.ts'
import { planRetirement } from '../../state/incidents/incident-plans.ts'
import { buildEvictionCommands } from '../../state/nodes/eviction-commands.ts'
import { REMOVAL_REASONS } from '../../state/nodes/removal-kinds.ts'
import { requestRenewalOfIssuedCertificates } from '../../state/nodes/withdraw-intermediates.ts'
import { buildSetLabelsCommand, labelsOf } from '../../state/parts/labels.ts'
import { buildDismissalMarks } from '../../state/restores/restore-marks.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import { answerListRequest, matchesLabelFilter, timeSortKey } from '../lists.ts'
import type { OperationContext } from '../operation-context.ts'
import { nodeStateOf, toNodeAnswer, toNodeDetails } from './node-answer.ts'
import { createWaitingHandlers } from './waiting-operations.ts'

/** Removes a node, and closes its connections. */
export async function removeNodeAndDisconnect(
  { store, now, nodeId: self, presence, recheck, connectionsOf, engine }: OperationContext,
  given: string,
  reason: string = REMOVAL_REASONS.byOperator,
): Promise<NodeLossAnswer> {
  const { nodeId: id, role } = findNode(store.state(), given, { presence })
  if (id === self) throw new ClusterError('NODE_IS_THIS_MANAGER', 'a manager cannot remove itself; stop it instead')
  await requestRenewalOfIssuedCertificates(store, id, now())
  if (role === 'manager' && store.caller.zone === undefined) await engine.prepareExpel?.(id)
  const open = connectionsOf(id)
  const place = { isLogShared: engine.kind === 'etcd' }
  const { steps } = planRetirement(store.state(), id, now(), place)
  await store.commit((state) => [
    { part: 'joinRules', command: { type: 'ban', nodeId: id } },
    ...buildBanSubjectCommands(state, id, now()),
    ...buildEvictionCommands(state, id, reason, now(), place),
  ])
  // `recheck` returns how many connections it has closed, but the membership watcher may have closed some first. So the
  // count from before the commit is used if it is larger.
  const cutSessions = Math.max(open, recheck())
  await engine.expel(id, { snapshot: store.snapshot })
  return { id, cutSessions, ...(steps.length === 0 ? {} : { steps }) }
}

export function createNodeHandlers(context: OperationContext): readonly OperationHandler[] {
  const { store, now, nodeId: self, identity, keys, presence } = context
  const inspect = (id: string): NodeDetails => toNodeDetails(context, findNode(store.state(), id, { presence }))
  const changeDrain = async (type: 'drain' | 'undrain', given: string): Promise<NodeDetails> => {
    // `undrain` accepts a node of any role, because a worker may have been promoted after it was drained. `drain`
    // accepts only workers.
    const wanted = type === 'drain' ? ({ presence, role: 'worker' } as const) : { presence }
    const { nodeId } = findNode(store.state(), given, wanted)
    await store.commit((state) => [{ part: 'drains', command: { type, nodeId: findNode(state, nodeId).nodeId } }])
    return inspect(nodeId)
  }
  return [
    defineHandler(inspectNode, ({ id }) => inspect(id)),
    defineHandler(labelNode, async ({ id, set = {}, remove = [] }) => {
      if (Object.keys(set).length + remove.length === 0)
        throw new ClusterError('USAGE', 'the call changes no label; name the labels to set or to remove')
      if (remove.some((key) => key.includes('=') || Object.hasOwn(set, key)))
        throw new ClusterError('USAGE', 'a label is removed by its key alone, and cannot also be set; correct the call')
      const { nodeId } = findNode(store.state(), id, { presence })
      await store.commit((state) => {
        const before = labelsOf(state.labels, 'nodes', findNode(state, nodeId).nodeId)
        const kept = Object.fromEntries(Object.entries(before).filter(([key]) => !remove.includes(key)))
        return [buildSetLabelsCommand('nodes', nodeId, parseNodeLabels({ ...kept, ...set }))]
      })
      return inspect(nodeId)
    }),
    defineHandler(drainNode, async ({ id }) => await changeDrain('drain', id)),
    defineHandler(undrainNode, async ({ id }) => await changeDrain('undrain', id)),
    defineHandler(listNodes, (input) =>
      answerListRequest(input, {
        items: nodesIn(store.state().membership),
        keyOf: ({ admittedAt, nodeId }) => timeSortKey(admittedAt, nodeId),
        isSorted: true,
        answerOf: (node) => toNodeAnswer(context, node),
        filters: {
          id: ({ nodeId }, value) => nodeId.startsWith(value),
          role: { values: ['manager', 'worker'], of: ({ role }) => role },
          state: { values: NODE_STATES, of: ({ nodeId }) => nodeStateOf(context, nodeId) },
          zone: ({ zone }, value) => zone === value,
          token: ({ tokenId }, value) => tokenId === value,
          label: ({ nodeId }, value) => matchesLabelFilter(labelsOf(store.state().labels, 'nodes', nodeId), value),
        },
      }),
    ),
    defineHandler(renewNode, async ({ id: given }) => {
      const { nodeId: id } = findNode(store.state(), given, { presence })
      if (id === self) {
        const unpinned = pinnedKeyReplacedFieldOf(keys, store.state())
        await identity.renew('new')
        await context.recordCall({ kind: 'node', id })
        return { id, ...unpinned }
      }
      await store.commit((state) => [
        { part: 'membership', command: { type: 'request-renewal', nodeId: findNode(state, id).nodeId, now: now() } },
      ])
      return { id }
    }),
    defineHandler(pinManagerKey, async () => {
      const key = await identity.change(async () => await pinKey(keys, store))
      await context.recordCall({ kind: 'node', id: self })
      return { id: self, key }
    }),
    defineHandler(dismissRestore, async () => {
      await store.commit((state) => buildDismissalMarks(state, now()))
      await context.recordCall({ kind: 'cluster' })
      return {}
    }),
    defineHandler(evictNode, async ({ id, force = false }) => {
      if (!mayBeLostNode(store.state(), { id, force, now: now() })) return await removeNodeAndDisconnect(context, id)
      const outcome = { isLost: false, before: store.state() }
      await store.commit((state) => {
        outcome.isLost = mayBeLostNode(state, { id, force, now: now() })
        outcome.before = state
        if (!outcome.isLost) return []
        // The caller's rights refuse these commands for an operator of a zone, to whom `force` would be no remedy.
        const request = { id, force: force || store.caller.zone !== undefined, now: now() }
        return buildLostNodeRemovalCommands(state, presence, request)
      })
      if (!outcome.isLost) return await removeNodeAndDisconnect(context, id)
      const suspended = listSuspendedNodes(store.state()).filter((one) => !isSuspended(outcome.before, one))
      return { id, cutSessions: 0, ...(suspended.length === 0 ? {} : { suspended }) }
    }),
    defineHandler(readEvictions, () => {
      const { membership, evictions } = store.state()
      const certificates = [...evictionsIn(evictions)].flatMap((eviction) =>
        eviction.kind === 'node'
          ? []
          : [{ serial: eviction.serial, reason: eviction.reason, at: eviction.at, until: eviction.until }],
      )
      return {
        nodes: listEvictions(membership).map(({ nodeId, reason, at, until }) => ({ id: nodeId, reason, at, until })),
        certificates: certificates.sort((a, b) => a.at - b.at || (a.serial < b.serial ? -1 : 1)),
      }
    }),
    ...createWaitingHandlers(context),
  ]
}
