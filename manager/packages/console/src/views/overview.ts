import { formatCount, formatNumber } from '../html/format.ts'
import { countBy } from '../html/list.ts'
import { type Content, html, type Markup } from '../html/markup.ts'
import { badge, bar, identifier, muted, panel, pathOf, sideBySide, toneOf } from '../html/parts.ts'
import type { ConsoleManager, Node, Status } from '../ports.ts'
import type { View, ViewContext } from '../view.ts'
import { listAbsentWorkers } from './absent-workers.ts'
import { renderExpiryChart } from './expiry-chart.ts'
import { listProblems, renderProblems } from './problems.ts'
import { hasFailed, stateOf } from './tasks.ts'
import { isLive } from './tokens.ts'
import { groupByZone, zoneLink } from './zones.ts'

// Limit: zones in the overview. Beyond it: those with the most absent workers are shown.
const MAX_ZONES = 12

const isReady = ({ state }: Node): boolean => state === 'ready'

function renderZones(context: ViewContext, nodes: readonly Node[]): Markup {
  const zones = [...groupByZone(nodes.filter(({ role }) => role === 'worker'))]
    .map(([zone, workers]) => ({ zone, workers, away: workers.length - workers.filter(isReady).length }))
    .sort((a, b) => b.away - a.away)
  const rows = zones.slice(0, MAX_ZONES).map(({ zone, workers, away }) => {
    const counts = countBy(workers, ({ state }) => toneOf(state))
    const segments = (['good', 'warning', 'bad', 'plain'] as const).map(
      (tone) => [counts.get(tone) ?? 0, tone] as const,
    )
    const ready = `${formatNumber(workers.length - away)} of ${formatNumber(workers.length)} ready`
    return html`<li>${zoneLink(context, zone)}${bar(segments, workers.length)}${muted(ready)}</li>`
  })
  const more =
    zones.length > MAX_ZONES && html`<p class="empty">And ${formatCount(zones.length - MAX_ZONES, 'more zone')}.</p>`
  return panel(
    zones.length === 0
      ? html`<p class="empty">No worker has joined yet.</p>`
      : html`<ul class="bars">${rows}</ul>${more}`,
    'Workers by zone',
  )
}

async function readLists(manager: ConsoleManager) {
  const [nodes, secrets, services, tokens, rules, runningTasks] = await Promise.all([
    manager.nodes.list(),
    manager.secrets.list(),
    manager.services.list(),
    manager.tokens.list(),
    manager.joinRules.list(),
    manager.tasks.list({ state: ['running'] }),
  ])
  return { nodes, secrets, services, tokens, rules, runningTasks }
}

function renderFleet(
  context: ViewContext,
  { nodes, secrets, services, tokens, rules, runningTasks }: Awaited<ReturnType<typeof readLists>>,
  { tasks = [] }: NonNullable<Status['cluster']>,
): Content {
  const tile = (section: string, label: string, count: number, text: string): Markup =>
    html`<li><a href="${pathOf(context, section)}">${label} <b>${formatNumber(count)}</b> ${text}</a></li>`
  const share = <Item>(items: readonly Item[], isMeant: (item: Item) => boolean, text: string): string =>
    `${formatNumber(items.filter(isMeant).length)} ${text}`
  const sum = (groups: typeof tasks): number => groups.reduce((total, { count }) => total + count, 0)
  return [
    html`<ul class="counts">${[
      tile('nodes', 'Nodes', nodes.length, share(nodes, isReady, 'ready')),
      tile(
        'secrets',
        'Secrets',
        secrets.length,
        share(secrets, ({ users, grants }) => users.length > 0 || grants !== undefined, 'in use now'),
      ),
      tile(
        'services',
        'Services',
        services.length,
        share(services, ({ state }) => state === 'settled', 'settled'),
      ),
      tile(
        'tasks',
        'Running tasks',
        runningTasks.filter((task) => stateOf(task) === 'running').length,
        `${formatNumber(sum(tasks.filter(hasFailed)))} failed`,
      ),
      tile('tokens', 'Valid tokens', tokens.filter(isLive).length, formatCount(rules.length, 'join rule')),
    ]}</ul>`,
    sideBySide(renderExpiryChart(context, nodes), renderZones(context, nodes)),
  ]
}

export async function showOverview(given: ViewContext): Promise<View> {
  const status = await given.manager.status()
  const { state, clusterId, version, conditions = [], cluster } = status
  // Certificates expire by the manager's clock.
  const context = { ...given, now: cluster?.at ?? given.now }
  // `status` works without the log, but the lists of a remote manager do not.
  const hasLists = cluster !== undefined && !cluster.warnings.some(({ kind }) => kind === 'log-unreachable')
  const lists = hasLists ? await readLists(context.manager) : null
  let hosts: ReadonlyMap<string, string | null> | undefined
  const hostOf = (nodeId: string) => (hosts ??= new Map(lists?.nodes.map(({ id, host }) => [id, host]))).get(nodeId)
  const isManager = (nodeId: string): boolean => lists?.nodes.find(({ id }) => id === nodeId)?.role === 'manager'
  const withNames = { ...context, hostOf, isManager }
  const problems = [...listProblems(withNames, status), ...listAbsentWorkers(withNames, lists?.nodes ?? [], status)]
  return {
    title: 'Overview',
    summary: [
      badge(state === 'ready' && conditions.length > 0 ? 'degraded' : state),
      clusterId !== '' && html` Cluster ${identifier(clusterId)}`,
      version !== undefined && ` · version ${version}`,
      problems.length === 0 && ' · Nothing needs attention.',
    ],
    content: [renderProblems(context, problems), hasLists && lists !== null && renderFleet(context, lists, cluster)],
  }
}
