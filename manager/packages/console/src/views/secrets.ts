import { formatCount, formatNumber } from '../html/format.ts'
import { countBy, renderList } from '../html/list.ts'
import { type Content, html } from '../html/markup.ts'
import {
  badge,
  bar,
  chips,
  command,
  detail,
  formatLabels,
  itemLink,
  muted,
  panel,
  relativeTime,
} from '../html/parts.ts'
import type { Node, Secret, Task } from '../ports.ts'
import type { View, ViewContext } from '../view.ts'
import { formatZone, zoneOf } from './zones.ts'

/** The secret's own page has more zones. */
const MAX_ZONES_IN_ROW = 4

/** The zones and services to which a secret is restricted. */
export const listRestrictions = ({ zones = [], services = [] }: Secret): readonly string[] => [
  ...zones.map((zone) => `zone ${zone}`),
  ...services.map((service) => `service ${service}`),
]

/** Returns a function that draws, for each zone, the share of nodes with a task or a grant for a secret. */
function createZoneBars(nodes: readonly Node[], tasks: readonly Task[]): (secret: Secret) => Content {
  const zoneByNode = new Map(nodes.map((node) => [node.id, zoneOf(node)]))
  const nodeByTask = new Map(tasks.map(({ id, nodeId }) => [id, nodeId]))
  const sizes = countBy(
    nodes.filter(({ role }) => role === 'worker'),
    zoneOf,
  )
  return ({ users, grants = [] }) => {
    const holders = new Set([...users.map((id) => nodeByTask.get(id)), ...grants.map(({ nodeId }) => nodeId)])
    const counts = countBy(holders, (id) => zoneByNode.get(id ?? ''))
    for (const { zone } of grants) if (zone !== undefined) counts.set(zone, sizes.get(zone) ?? 0)
    const zones = [...counts]
      .flatMap(([zone, count]) => (zone === undefined ? [] : [{ zone, count, size: sizes.get(zone) ?? 0 }]))
      .sort((a, b) => b.count - a.count || (a.zone < b.zone ? -1 : 1))
    if (zones.length === 0) return muted('no worker')
    const rows = zones.slice(0, MAX_ZONES_IN_ROW).map(({ zone, count, size }) => {
      const share = muted(`${formatNumber(count)} of ${formatNumber(size)}`)
      return html`<li><span>${formatZone(zone)}</span>${bar([[count, 'accent']], size)}${share}</li>`
    })
    const more = zones.length - rows.length
    return html`<ul class="bars">${rows}</ul>${more > 0 && detail(`and ${formatCount(more, 'more zone')}`)}`
  }
}

export async function showSecrets(context: ViewContext): Promise<View> {
  const { manager, now } = context
  const [secrets, nodes, tasks] = await Promise.all([
    manager.secrets.list(),
    manager.nodes.list(),
    manager.tasks.list(),
  ])
  return {
    title: 'Secrets',
    summary: `${formatCount(secrets.length, 'secret')}. These pages show no value.`,
    content: panel(
      renderList(context, {
        noun: 'secrets',
        isMain: true,
        items: secrets.toSorted((a, b) => (a.name < b.name ? -1 : 1)),
        columns: {
          Secret: ({ name, sealed }) => [itemLink(context, 'secrets', name), sealed && [' ', badge('sealed', 'good')]],
          Version: ({ valueVersion }) => valueVersion,
          Changed: ({ updatedAt }) => relativeTime(updatedAt, now),
          Labels: ({ labels }) => chips(formatLabels(labels)),
          'Restricted to': (secret) => chips(listRestrictions(secret)),
          'Workers with a task or a grant': createZoneBars(nodes, tasks),
        },
        textsOf: (secret) => [
          secret.name,
          secret.sealed && 'sealed',
          ...formatLabels(secret.labels),
          ...listRestrictions(secret),
        ],
        empty: ['There are no secrets. To create one:', command`secret create NAME < FILE`],
      }),
    ),
  }
}
