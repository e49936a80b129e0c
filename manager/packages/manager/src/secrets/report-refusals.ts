import type { ManagerComponents } from '../ports/components.ts'
import { isReportableName } from './reportable-name.ts'

const REFUSAL_EVENT_INTERVAL_MS = 10_000
// Limit: different events `secret-refused` in 10 seconds, for each node. Beyond it: further ones are dropped.
const MAX_REFUSAL_EVENTS_PER_NODE = 16

/**
 * Returns a function that emits `secret-refused`. It takes the names that a node has asked for, and the code for each.
 * An empty code is no refusal. Each node has its own limit, so that one node cannot hide the refusals of another.
 */
export function createSecretRefusalReporter({
  now,
  announce,
}: Pick<ManagerComponents, 'announce' | 'now'>): (
  nodeId: string,
  names: readonly string[],
  codes: readonly string[],
) => void {
  let announced = { since: -Infinity, byNode: new Map<string, Set<string>>() }
  return (nodeId, names, codes) => {
    if (Math.abs(now() - announced.since) >= REFUSAL_EVENT_INTERVAL_MS) announced = { since: now(), byNode: new Map() }
    const seen = announced.byNode.get(nodeId) ?? new Set<string>()
    for (const [at, code] of codes.entries()) {
      const secret = names[at]
      const named = isReportableName(secret) ? { secret } : {}
      const refusal = `${code} ${named.secret ?? ''}`
      if (code === '' || seen.has(refusal) || seen.size >= MAX_REFUSAL_EVENTS_PER_NODE) continue
      announced.byNode.set(nodeId, seen.add(refusal))
      announce({ event: 'secret-refused', nodeId, ...named, code })
    }
  }
}
