import type { AuditTarget } from '@leastwise/contract'
import type { ClusterEvent } from '../cluster-state.ts'
import type { AuditCommand } from '../parts/audit-trail.ts'
import { zoneOfRecord } from './record-zone.ts'
import { type StatesAround, targetOf } from './targets.ts'

// Limit: targets of one record. Beyond it: `omitted` counts the others.
const MAX_TARGETS = 1000
// Limit: one detail of a target. Allowed: `MAX_DETAIL_CHARS` characters. Beyond it: it is cut, and ends with `...`.
const MAX_DETAIL_CHARS = 1024

const shorten = (value: number | string): number | string =>
  typeof value === 'string' && value.length > MAX_DETAIL_CHARS ? `${value.slice(0, MAX_DETAIL_CHARS)}...` : value

/** Adds what the events have changed to the targets of the command. All details of one item go into one target. */
export function addTargets(
  { callerZone, ...command }: AuditCommand,
  events: readonly ClusterEvent[],
  around: StatesAround,
): AuditCommand {
  const states = { ...around, callerZone }
  const byItem = new Map<string, Record<string, number | string> & { readonly kind: string }>()
  const add = (target: AuditTarget | null): void => {
    if (target === null) return
    const item = `${target.kind} ${target.id ?? target.name ?? ''}`
    const merged = byItem.get(item) ?? { kind: target.kind }
    for (const [name, value] of Object.entries(target)) if (value !== undefined) merged[name] = shorten(value)
    byItem.set(item, merged)
  }
  command.targets.forEach(add)
  for (const event of events) if (event.part !== 'tokens-kept') add(targetOf(event, states))
  const targets = [...byItem.values()]
  const zone = zoneOfRecord(targets, [states.before, states.after])
  const record = zone === undefined ? command : { ...command, zone }
  if (targets.length <= MAX_TARGETS) return { ...record, targets }
  return { ...record, targets: targets.slice(0, MAX_TARGETS), omitted: targets.length - MAX_TARGETS }
}
