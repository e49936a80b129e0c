import { lookUpEntry } from '@leastwise/base'
import { nodeOf } from '@leastwise/identity/internal'
import { listTokens } from '@leastwise/tokens/internal'
import { findService } from '../../state/parts/service-list.ts'
import { findTask } from '../../state/parts/task-list.ts'
import {
  findSecretOrNull,
  ownsNode,
  ownsSecret,
  ownsService,
  ownsTask,
  type ZoneView,
} from '../../state/zone-contents.ts'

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

const HIDDEN = '(outside this zone)'

function isForeignId(view: ZoneView, id: string): boolean {
  const { state } = view
  if (nodeOf(state.membership, id)?.role === 'worker') return !ownsNode(view, id)
  if (findTask(state.tasks, id) !== null) return !SEES.task(view, id)
  return findSecretOrNull(state, id) !== null && !ownsSecret(view, id)
}

function isForeignName(view: ZoneView, kind: string, name: string): boolean {
  const found = kind === 'secret' ? findSecretOrNull(view.state, name) : findService(view.state.services, name)
  return found !== null && !sees(view, kind, name)
}

/**
 * Removes the items of other zones from a message of the manager.
 *
 * @param given - What the caller has sent. Its words stay, because a change would show that such an item exists.
 */
export const hideOtherZones = (view: ZoneView, message: string, given = ''): string =>
  message
    .replace(/(belongs to zone [^\s,;]+), but to [^;]*/g, '$1')
    .replace(/\b[0-9a-z]{25}\b/g, (id) => (!given.includes(id) && isForeignId(view, id) ? HIDDEN : id))
    .replace(/\b(secret|service) (\w(?:[\w.-]*\w)?)/g, (both, kind: string, name: string) =>
      !given.includes(`"${name}"`) && isForeignName(view, kind, name) ? `${kind} ${HIDDEN}` : both,
    )
