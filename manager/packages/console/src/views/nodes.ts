import { formatCount } from '../html/format.ts'
import { renderList } from '../html/list.ts'
import { type Content, html } from '../html/markup.ts'
import { badge, chips, formatLabels, muted, NOTHING, nodeLink, panel, pathOf, relativeTime } from '../html/parts.ts'
import type { Node } from '../ports.ts'
import type { View, ViewContext } from '../view.ts'
import { formatZone, zoneOf } from './zones.ts'

/** A node can report hundreds of functions. Its own page lists them all. */
const MAX_ABILITIES_IN_ROW = 5

export const compareByExpiry = (a: Node, b: Node): number =>
  (a.notAfter ?? Number.MAX_SAFE_INTEGER) - (b.notAfter ?? Number.MAX_SAFE_INTEGER)

const listAbilities = ({ runs }: Node): readonly string[] =>
  runs === undefined
    ? []
    : [
        ...(runs.programs ? ['programs'] : []),
        ...(runs.containers ? ['containers'] : []),
        ...runs.handlers.map((name) => (name === '' ? 'unnamed function' : `${name}()`)),
      ]

/** Shows what a node lets a manager run, according to the node's own report. */
export function renderAbilities(node: Node, limit = Infinity): Content {
  if (node.runs === undefined) return node.role === 'manager' ? NOTHING : muted('not reported')
  const all = listAbilities(node)
  if (all.length === 0) return muted('nothing')
  return chips(all.length > limit ? [...all.slice(0, limit), `and ${all.length - limit} more`] : all)
}

export const renderNodeState = ({ state, role, drained }: Node): Content => [
  badge(state),
  drained === true && [' ', badge('drained')],
  role === 'manager' && [' ', badge(role)],
]

export const renderLastContact = ({ state, heardAt }: Node, now: number): Content =>
  state === 'ready' ? 'now' : heardAt === null ? muted('never') : relativeTime(heardAt, now)

function renderExpiry({ notAfter }: Node, now: number): Content {
  if (notAfter === null) return muted('not issued')
  return notAfter <= now ? badge('expired', 'bad') : relativeTime(notAfter, now)
}

export async function showNodes(context: ViewContext): Promise<View> {
  const { manager, query, now } = context
  const [zone, isByExpiry] = [query.get('zone'), query.get('sort') === 'expiry']
  const nodes = (await manager.nodes.list()).filter((node) => zone === null || zoneOf(node) === zone)
  if (isByExpiry) nodes.sort(compareByExpiry)
  const otherOrder = pathOf(context, 'nodes', {
    ...(zone === null ? {} : { zone }),
    sort: isByExpiry ? 'age' : 'expiry',
  })
  return {
    title: zone === null ? 'Nodes' : `Nodes: ${formatZone(zone)}`,
    summary: html`${formatCount(nodes.length, 'node')}, ${isByExpiry ? 'the first to expire' : 'the oldest'} first.
<a href="${otherOrder}">Sort by ${isByExpiry ? 'age' : 'expiry'}</a>`,
    content: panel(
      renderList(context, {
        noun: 'nodes',
        isMain: true,
        items: nodes,
        columns: {
          Node: ({ id, host }) => nodeLink(context, id, host),
          State: renderNodeState,
          Zone: (node) => node.zone ?? NOTHING,
          Labels: ({ labels }) => chips(formatLabels(labels)),
          'Can run': (node) => renderAbilities(node, MAX_ABILITIES_IN_ROW),
          'Last contact': (node) => renderLastContact(node, now),
          Expires: (node) => renderExpiry(node, now),
        },
        textsOf: (node) => [
          ...[node.host, node.role, node.state, node.zone, node.drained && 'drained'],
          ...formatLabels(node.labels),
          ...listAbilities(node),
        ],
        idsOf: ({ id }) => [id],
        stateOf: ({ state }) => state,
        empty: 'This zone has no nodes.',
      }),
    ),
  }
}
