import { lookUpEntry } from '@leastwise/base'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { listTokens } from '@leastwise/tokens/registry/state.ts'
import { findService } from '../../state/parts/tasks/service-list.ts'
import { findTask } from '../../state/parts/tasks/task-list.ts'
import { ownsNode, ownsSecret, ownsService, ownsTask, type ZoneView } from '../../state/rights/zone-contents.ts'
import { formatWording, type Mention, type Wording } from '../../state/wording/wording.ts'

/** For each kind of item: whether the item with this id or name exists, and belongs to the zone. */
export const SEES = {
  node: ownsNode,
  secret: ownsSecret,
  service: (view: ZoneView, name: string): boolean =>
    findService(view.state.services, name) !== null && ownsService(view, name),
  task: (view: ZoneView, id: string): boolean => {
    const task = findTask(view.state.tasks, id)
    return task !== null && ownsTask(view, task)
  },
  token: ({ state, zone }: ZoneView, id: string): boolean =>
    listTokens(state.tokens, 0).some((one) => one.id === id && one.zone === zone),
  'join-rule': ({ state, zone }: ZoneView, name: string): boolean =>
    lookUpEntry(state.joinRules.rules, name)?.zone === zone,
} as const

export const sees = (view: ZoneView, kind: string, id: string): boolean =>
  Object.hasOwn(SEES, kind) && SEES[kind as keyof typeof SEES](view, id)

/** A manager belongs to no zone, and neither does a removed node or task. A volume can still name such a node. */
const IS_FOREIGN: Readonly<Record<Mention['kind'], (view: ZoneView, id: string) => boolean>> = {
  cluster: () => true,
  node: (view, id) => nodeOf(view.state.membership, id)?.role === 'worker' && !ownsNode(view, id),
  secret: (view, nameOrId) => !SEES.secret(view, nameOrId),
  service: (view, name) => !SEES.service(view, name),
  task: (view, id) => findTask(view.state.tasks, id) !== null && !SEES.task(view, id),
}

export const isForeign = (view: ZoneView, kind: Mention['kind'], id: string): boolean => IS_FOREIGN[kind](view, id)

/** Returns a text of the manager without the items of other zones. */
export const hideOtherZones = (view: ZoneView, wording: Wording): string =>
  formatWording(wording, ({ kind, ids }) => ids.some((id) => isForeign(view, kind, id)))
