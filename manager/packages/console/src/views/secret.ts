import { formatCount, formatNumber } from '../html/format.ts'
import { renderList } from '../html/list.ts'
import { type Content, html, type Markup } from '../html/markup.ts'
import {
  badge,
  bar,
  chips,
  detail,
  facts,
  formatLabels,
  fullTime,
  identifier,
  itemLink,
  muted,
  NOTHING,
  nodeLink,
  nodeNameOf,
  panel,
  relativeTime,
  toneOf,
} from '../html/parts.ts'
import type { Node, Reader, SecretVersion, Task } from '../ports.ts'
import type { View, ViewContext } from '../view.ts'
import { describeCondition, renderProblems } from './problems.ts'
import { listRestrictions } from './secrets.ts'
import { formatZone, groupByZone, zoneLink, zoneOf } from './zones.ts'

// Limit: zones in the picture of a secret. Beyond it: the list of readers has all.
const MAX_ZONES = 24
// Limit: nodes of each zone in the picture of a secret. Beyond it: the list of readers has all.
const MAX_NODES_PER_ZONE = 12

/** Returns the versions that each node has reported, for its tasks or by a grant. */
function findVersionsByNode(
  versions: readonly SecretVersion[],
  tasks: readonly Task[],
): ReadonlyMap<string, ReadonlySet<SecretVersion>> {
  const nodeByTask = new Map(tasks.map(({ id, nodeId }) => [id, nodeId]))
  const byNode = new Map<string, Set<SecretVersion>>()
  for (const version of versions)
    for (const id of version.held) {
      const nodeId = nodeByTask.get(id) ?? id
      byNode.set(nodeId, (byNode.get(nodeId) ?? new Set()).add(version))
    }
  return byNode
}

/** Draws a box for each zone, with the nodes that hold the secret. */
function renderHolders(
  context: ViewContext,
  nodes: readonly Node[],
  held: ReadonlyMap<string, ReadonlySet<SecretVersion>>,
): Markup {
  const isCurrent = ({ id }: Node): boolean => [...(held.get(id) ?? [])].every(({ state }) => state === 'current')
  const renderNode = ({ id, host }: Node): Content => [
    itemLink(context, 'nodes', id, nodeNameOf(id, host)),
    [...(held.get(id) ?? [])].map(({ valueVersion, state }) => [
      ' ',
      badge(`v${valueVersion}`, toneOf(state) === 'good' ? 'good' : 'warning'),
    ]),
  ]
  const zones = [...groupByZone(nodes.filter(({ id, role }) => role === 'worker' || held.has(id)))]
    .map(([zone, members]) => ({ zone, size: members.length, holders: members.filter(({ id }) => held.has(id)) }))
    .sort((a, b) => b.holders.length - a.holders.length)
  const boxes = zones.slice(0, MAX_ZONES).map(({ zone, size, holders }) => {
    const [current, behind] = [holders.filter(isCurrent), holders.filter((node) => !isCurrent(node))]
    const shown = [...behind, ...current].slice(0, MAX_NODES_PER_ZONE).map(renderNode)
    const more = holders.length - shown.length
    return html`<li><div><h3>${zoneLink(context, zone)}</h3>${muted(`${formatNumber(holders.length)} of ${formatCount(size, 'worker')}`)}</div>
${bar(
  [
    [current.length, 'good'],
    [behind.length, 'warning'],
  ],
  size,
)}${shown.length > 0 && chips(shown)}
${more > 0 && detail(`and ${formatCount(more, 'more node')}`)}</li>`
  })
  if (boxes.length === 0) return html`<p class="empty">No worker has joined yet.</p>`
  const more = zones.length - boxes.length
  return html`<ul class="zones">${boxes}</ul>${more > 0 && html`<p class="empty">And ${formatCount(more, 'more zone')}.</p>`}`
}

const renderVersions = (context: ViewContext, versions: readonly SecretVersion[]): Markup =>
  renderList(context, {
    noun: 'versions',
    items: versions,
    columns: {
      Version: ({ valueVersion, state }) => html`<b>v${valueVersion}</b> ${badge(state)}`,
      Created: ({ createdAt }) => relativeTime(createdAt, context.now),
      Expires: ({ expiresAt }) => (expiresAt === undefined ? NOTHING : relativeTime(expiresAt, context.now)),
      'Should have it': ({ granted }) => formatNumber(granted.length),
      'Have it': ({ held }) => formatNumber(held.length),
      'Use it': ({ taken }) => formatNumber(taken.length),
    },
    textsOf: ({ valueVersion, state }) => [`v${valueVersion}`, state],
    empty: 'The manager reports no versions.',
  })

function renderReaders(context: ViewContext, readers: readonly Reader[], nodes: readonly Node[]): Markup {
  const hosts = new Map(nodes.map(({ id, host }) => [id, host]))
  const renderName = (reader: Reader): Content => {
    const { kind, id = '', nodeId = id, count = 0 } = reader
    if (kind === 'workers') return html`<p>${formatCount(count, 'worker')} of ${zoneLink(context, zoneOf(reader))}</p>`
    if (kind === 'service') return itemLink(context, 'services', id)
    if (kind === 'task')
      return [
        itemLink(context, 'nodes', nodeId, nodeNameOf(nodeId, hosts.get(nodeId))),
        detail(['task ', itemLink(context, 'tasks', id, identifier(id))]),
      ]
    return kind === 'manager' || kind === 'node' ? nodeLink(context, id, hosts.get(id)) : id
  }
  return renderList(context, {
    noun: 'readers',
    items: readers,
    columns: { Reader: renderName, Kind: ({ kind }) => badge(kind), Why: ({ why }) => why },
    textsOf: (reader) => [
      ...[reader.kind, reader.why, hosts.get(reader.nodeId ?? reader.id ?? '')],
      ...[reader.id, reader.nodeId, reader.kind === 'workers' ? formatZone(zoneOf(reader)) : ''],
    ],
    empty: 'Nobody can read it.',
  })
}

export async function showSecret(context: ViewContext, given: string): Promise<View> {
  const { manager, now } = context
  const secret = await manager.secrets.inspect(given)
  const { name, versions, grants = [], conditions = [] } = secret
  const [{ readers }, tasks, nodes] = await Promise.all([
    manager.secrets.explain(name),
    manager.tasks.list({ secret: name }),
    manager.nodes.list(),
  ])
  const grantedNodes = grants.filter(({ zone }) => zone === undefined).length
  const details = facts({
    Changed: fullTime(secret.updatedAt, now),
    Labels: chips(formatLabels(secret.labels)),
    'Restricted to': chips(listRestrictions(secret)),
    'Granted to': chips([
      ...grants.flatMap(({ zone }) => (zone === undefined ? [] : [`zone ${zone}`])),
      ...(grantedNodes === 0 ? [] : [formatCount(grantedNodes, 'single node')]),
    ]),
  })
  return {
    title: name,
    summary:
      secret.sealed === true
        ? html`${badge('sealed', 'good')} Secret at version ${secret.valueVersion}. Managers cannot read it.`
        : `Secret at version ${secret.valueVersion}`,
    content: [
      renderProblems(
        context,
        conditions.map((condition) => describeCondition(context, condition)),
      ),
      panel(details, 'Secret'),
      panel(
        renderHolders(context, nodes, findVersionsByNode(versions, tasks)),
        'Where it is',
        'The workers that hold a version now, according to their reports.',
      ),
      panel(
        renderVersions(context, versions),
        'Versions',
        'The numbers count tasks, and nodes that read it by a grant.',
      ),
      panel(renderReaders(context, readers, nodes), 'Who can read it'),
    ],
  }
}
