import { formatNumber } from '../html/format.ts'
import { countBy } from '../html/list.ts'
import { html, type Markup } from '../html/markup.ts'
import { itemLink, nodeNameOf, panel, pathOf, relativeTime } from '../html/parts.ts'
import type { Node } from '../ports.ts'
import type { ViewContext } from '../view.ts'
import { compareByExpiry } from './nodes.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

/** The ranges grow, because the lifetimes in one cluster can be an hour and 90 days. */
const RANGES = [
  { label: 'expired', untilMs: 0 },
  { label: '≤ 1 h', untilMs: HOUR_MS },
  { label: '≤ 1 d', untilMs: DAY_MS },
  { label: '≤ 7 d', untilMs: 7 * DAY_MS },
  { label: '≤ 30 d', untilMs: 30 * DAY_MS },
  { label: '≤ 60 d', untilMs: 60 * DAY_MS },
  { label: 'later', untilMs: Infinity },
] as const

/** The height of the tallest column, in percent. The rest is room for its number. */
const TALLEST_PERCENT = 82
/** One node among thousands stays visible. */
const LOWEST_PERCENT = 2

function renderColumn(label: string, count: number, most: number): Markup {
  const height = count === 0 ? 0 : Math.max(LOWEST_PERCENT, Math.round((TALLEST_PERCENT * count) / most))
  const top = 100 - height
  return html`<li><svg role="img" aria-label="${count}">
<rect class="${label === 'expired' ? 'bad' : 'accent'}" x="14%" width="72%" y="${top}%" height="${height}%" rx="2"/>
<text x="50%" y="${top}%" dy="-6">${formatNumber(count)}</text></svg>${label}</li>`
}

/** Makes a column chart of the time that the certificates of the nodes have left. */
export function renderExpiryChart(context: ViewContext, nodes: readonly Node[]): Markup {
  const counts = countBy(nodes, ({ notAfter }) =>
    notAfter === null ? undefined : RANGES.find(({ untilMs }) => notAfter - context.now <= untilMs),
  )
  const most = Math.max(...RANGES.map((range) => counts.get(range) ?? 0))
  const first = nodes.reduce((a, b) => (compareByExpiry(b, a) < 0 ? b : a))
  const firstExpiry =
    first.notAfter !== null &&
    html`First: ${itemLink(context, 'nodes', first.id, nodeNameOf(first.id, first.host))}, ${relativeTime(first.notAfter, context.now)}.`
  return panel(
    html`<ul class="chart">${RANGES.map((range) => renderColumn(range.label, counts.get(range) ?? 0, most))}</ul>
<p>${firstExpiry} <a href="${pathOf(context, 'nodes', { sort: 'expiry' })}">All nodes by expiry</a></p>`,
    'When certificates expire',
    'Nodes by the time that is left. A running node renews by itself.',
  )
}
