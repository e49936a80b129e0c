// Remembers two views for each node with tasks, so that a poll can get only the changes. A view lists the tasks and the
// versions of secrets that a node should hold. A worker's cursor is the hash of the view that it holds. A cursor is
// looked up only among the views of the node that has sent it.
//
// A set is what the worker gets: all tasks and values of a view (complete), or only the changes (incremental). Its
// `resultsIn` becomes the worker's next cursor.

import type { AssignmentSet } from '@leastwise/secrets/assignments/assignment-set.ts'
import type { SentTask } from '@leastwise/secrets/wire/answer.ts'
import { hasTasks, type SecretsState } from '../state/secrets-state.ts'
import { computeView, type NodeView, withoutWithdrawnTasks } from './node-view.ts'
import type { PollRequest } from './poll-request.ts'
import { completeSetOf, incrementalSetOf } from './view-sets.ts'

interface CachedViews {
  /** The view that was computed last. The next one is computed from it. */
  readonly lastView: NodeView
  /** The view that the worker's cursor names. It stays until the next cursor, because a response may get lost. */
  readonly heldView: NodeView | undefined
}

export interface ViewCache {
  /** Returns the node's view in `state`, without the tasks that were withdrawn since. */
  readonly viewFor: (state: SecretsState, request: PollRequest, zone: string | undefined) => NodeView
  /** Returns the view from which the response has only the changes, if there is one. */
  readonly baseFor: (request: PollRequest, view: NodeView) => NodeView | undefined
  /** Returns the changes since the request's cursor if this process knows that cursor, or else a complete set. */
  readonly setFor: (state: SecretsState, request: PollRequest, view: NodeView) => AssignmentSet<SentTask>
  readonly forget: (nodeId: string) => void
}

export function createViewCache(newestState: () => SecretsState): ViewCache {
  const viewsByNode = new Map<string, CachedViews>()

  const remember = ({ nodeId, cursor }: PollRequest, view: NodeView): void => {
    const cached = viewsByNode.get(nodeId)
    const candidates = cached === undefined ? [view] : [view, cached.lastView]
    const heldView = candidates.find(({ hash }) => hash === cursor) ?? cached?.heldView
    viewsByNode.set(nodeId, { lastView: view, heldView })
  }
  const baseFor: ViewCache['baseFor'] = ({ nodeId, cursor }, view) => {
    const heldView = viewsByNode.get(nodeId)?.heldView
    // A worker refuses an incremental set that leaves its cursor unchanged.
    return heldView?.hash === cursor && cursor !== view.hash ? heldView : undefined
  }
  return {
    baseFor,
    viewFor: (state, request, zone = '') => {
      const { nodeId } = request
      let view = computeView(state, nodeId, zone, viewsByNode.get(nodeId)?.lastView)
      // The caller may have waited since it read `state`. A task that was withdrawn meanwhile must not be sent.
      if (newestState() !== state) view = withoutWithdrawnTasks(view, newestState())
      // `forget` is called when a node loses its last task. An entry that is added after that would stay for ever.
      if (hasTasks(newestState(), nodeId)) remember(request, view)
      return view
    },
    setFor: (state, request, view) => {
      // This worker takes only complete sets, so it needs no cursor in return.
      if (request.cursor === undefined) return completeSetOf(state, view)
      const heldView = baseFor(request, view)
      if (heldView !== undefined) return incrementalSetOf(state, heldView, view)
      return { ...completeSetOf(state, view), resultsIn: view.hash }
    },
    forget: (nodeId) => void viewsByNode.delete(nodeId),
  }
}
