import { formatCount, formatNumber } from '../html/format.ts'
import { html, joinContent } from '../html/markup.ts'
import { command } from '../html/parts.ts'
import type { Node, Status } from '../ports.ts'
import { namedNodeLink, type Problem, type ProblemContext } from './problems.ts'

// Limit: absent workers that the overview names. Beyond it: the page counts the others.
const MAX_NAMED_WORKERS = 5

/** A worker that only reconnects is back within this time. */
const RECONNECT_MS = 60_000
const AWAY_STATES = ['disconnected', 'down', 'unknown']

/** A temporary or drained worker is expected to leave. */
export function isAbsent({ role, state, heardAt, admittedAt, drained, removeAfterMs }: Node, now: number): boolean {
  if (role !== 'worker' || drained === true || removeAfterMs !== undefined) return false
  return AWAY_STATES.includes(state) && now - (heardAt ?? admittedAt) >= RECONNECT_MS
}

/** The manager warns only of lost workers with running tasks. This names the others that do not answer. */
export function listAbsentWorkers(context: ProblemContext, nodes: readonly Node[], status: Status): readonly Problem[] {
  const lostWarnings = status.cluster?.warnings.filter(({ kind }) => kind === 'nodes-lost') ?? []
  const namedIds = new Set(lostWarnings.flatMap(({ some }) => some))
  const ids = nodes.filter((node) => isAbsent(node, context.now) && !namedIds.has(node.id)).map(({ id }) => id)
  const [first] = ids
  if (first === undefined) return []
  const links = joinContent(ids.slice(0, MAX_NAMED_WORKERS).map((id) => namedNodeLink(context, id)))
  const others = ids.length > MAX_NAMED_WORKERS && ` and ${formatNumber(ids.length - MAX_NAMED_WORKERS)} more`
  const text = html`${formatCount(ids.length, 'worker does', 'workers do')} not answer: ${links}${others}`
  return [
    {
      text,
      remedy: ['Start each worker, or remove it if its machine is gone.', command`node rm ${first}`],
      names: ids,
    },
  ]
}
