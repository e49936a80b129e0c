import type { ClusterState } from '../../state/cluster-state.ts'
import { findService } from '../../state/parts/service-list.ts'
import { findTask } from '../../state/parts/task-list.ts'
import { isLimitedToZone, ownsNode, ownsService, reachesZone, type ZoneView } from '../../state/zone-contents.ts'
import { createValueIndex, MIN_MASKED_CHARS } from './known-values.ts'

type Item = Readonly<Record<string, unknown>>

/** The fields whose content a user, a task or a node has chosen freely. Names and ids stay, because calls need them. */
const FREE_TEXT_FIELDS: ReadonlySet<string> = new Set(
  'audiences claims command host identity image key labels message nodeLabels program reason runs spec subject text'.split(
    ' ',
  ),
)

/** The index of each manager, by the function that reads its state. Only a limited caller creates one. */
const indexes = new WeakMap<() => ClusterState, ReturnType<typeof createValueIndex>>()

/**
 * Returns the service that an item is about. Any zone can take a free name for a service. So the name does not count
 * for a task, a join rule, or an item with a zone of its own, such as the grant of an identity.
 */
const serviceOf = ({ id, issuer, name, service, subject, taskId, zone }: Item): unknown =>
  (id ?? taskId ?? issuer ?? subject ?? zone) === undefined ? (service ?? name) : undefined

/** Whether the operator of the zone may have chosen the texts of an item. */
function isWrittenInZone(view: ZoneView, item: Item): boolean {
  const { id, nodeId, taskId, zone } = item
  const { services, tasks } = view.state
  const serviceName = serviceOf(item)
  return (
    zone === view.zone ||
    isLimitedToZone(view, item) ||
    (typeof nodeId === 'string' && ownsNode(view, nodeId)) ||
    [id, taskId].some((one) => typeof one === 'string' && findTask(tasks, one)?.ownerZone === view.zone) ||
    (typeof serviceName === 'string' && findService(services, serviceName) !== null && ownsService(view, serviceName))
  )
}

/**
 * Masks the values of secrets in an answer. Returns the same object if it has none.
 *
 * What a zone has written is masked only with the values that this zone gets. A mask would otherwise confirm a guess of
 * another zone's value.
 *
 * @param zone - The caller's zone.
 * @param own - Set if the whole answer is about that zone. A text that the caller has just `given` needs no mask.
 */
export function maskAnswer(
  readState: () => ClusterState,
  zone: string | undefined,
  answer: unknown,
  own?: { readonly given: string },
): unknown {
  const state = readState()
  const index = indexes.get(readState) ?? createValueIndex()
  indexes.set(readState, index)
  const view = zone === undefined ? null : { state, zone }
  const around: Item[] = []
  const isChosen = (secretId: string): boolean =>
    view === null ||
    !(own !== undefined || around.some((item) => isWrittenInZone(view, item))) ||
    reachesZone(view, secretId)
  const maskText = (text: string): string =>
    text.length < MIN_MASKED_CHARS || own?.given.includes(text) === true ? text : index(state.secrets)(text, isChosen)

  const visit = (value: unknown, isFree: boolean): unknown => {
    if (typeof value !== 'object' || value === null) {
      if (!isFree) return value
      const masked = maskText(String(value))
      return masked === String(value) ? value : masked
    }
    if (Array.isArray(value)) {
      const items = value.map((one) => visit(one, isFree))
      return items.every((one, at) => one === value[at]) ? value : items
    }
    // A stranger chooses the text of a refused join.
    if (!isFree && (value as Item)['event'] === 'join-refused') return value
    if (!isFree) around.push(value as Item)
    const names = Object.keys(value)
    // Few answers have a value, so the entries are copied only from the first mask on.
    let entries: (readonly [string, unknown])[] | undefined
    for (const name of names) {
      const one = (value as Item)[name]
      const shownName = isFree ? maskText(name) : name
      const shown = visit(one, isFree || FREE_TEXT_FIELDS.has(name))
      if (shownName !== name || shown !== one) entries ??= Object.entries(value).slice(0, names.indexOf(name))
      entries?.push([shownName, shown])
    }
    if (!isFree) around.pop()
    return entries === undefined ? value : Object.fromEntries(entries)
  }
  return visit(answer, false)
}
