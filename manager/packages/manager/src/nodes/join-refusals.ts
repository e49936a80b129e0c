import type { Condition, JoinRefusalReason, ManagerAnnouncement } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { ManagerComponents } from '../ports/components.ts'

/** The content of an event `join-refused`. It has a `nodeId` if a renewal was refused. */
export type RefusedJoin = Omit<ManagerAnnouncement & { readonly event: 'join-refused' }, 'event'>

/** Tells operators about refused joins and renewals. */
export interface JoinRefusalReporter {
  /** Emits the event `join-refused`. The number of events is limited, because any caller can cause a refusal. */
  readonly report: (refusal: RefusedJoin) => void
  /** Returns one condition for each join rule that has nodes whose last renewal was refused. */
  readonly conditions: () => readonly Condition[]
}

const REFUSAL_EVENT_INTERVAL_MS = 10_000
// Limit: different events `join-refused` in 10 seconds, for each rule and reason. Beyond it: further ones are dropped.
const MAX_REFUSAL_EVENTS_PER_INTERVAL = 16
/** The limit for `issuer`. It is the only reason whose message a caller without a valid JWT or token can vary. */
// Limit: different events `join-refused` in 10 seconds, for each rule, with the reason `issuer`.
// Beyond it: further ones are dropped.
const MAX_FOREIGN_ISSUER_EVENTS_PER_INTERVAL = 2

const eventLimitOf = (reason: JoinRefusalReason): number =>
  reason === 'issuer' ? MAX_FOREIGN_ISSUER_EVENTS_PER_INTERVAL : MAX_REFUSAL_EVENTS_PER_INTERVAL

export function createJoinRefusalReporter({
  store,
  presence,
  now,
  announce,
}: Pick<ManagerComponents, 'announce' | 'now' | 'presence' | 'store'>): JoinRefusalReporter {
  let announced = { since: -Infinity, byKind: new Map<string, Set<string>>() }
  /** The refused renewals by node id, oldest first. `serial` belongs to the certificate that was to be replaced. */
  const renewals = new Map<string, { readonly serial: string | null | undefined; readonly condition: Condition }>()
  const serialOf = (nodeId: string): string | null | undefined => nodeOf(store.state().membership, nodeId)?.serial

  const noteRenewal = (nodeId: string, rule: string, { reason, message }: RefusedJoin): void => {
    const [before, serial] = [renewals.get(nodeId), serialOf(nodeId)]
    if (serial === undefined) return
    const since = before?.serial === serial ? before.condition.since : now()
    const condition = { kind: 'renewal-refused', since, rule, nodeId, code: reason, reason: message } as const
    renewals.set(nodeId, { serial, condition })
    // A refusal changes no state. This call makes the manager look at its conditions.
    if (before === undefined) presence.repeat()
  }

  return {
    report: (refusal) => {
      const { rule, reason, message, nodeId, tokenId } = refusal
      if (nodeId !== undefined && rule !== null) noteRenewal(nodeId, rule, refusal)
      if (Math.abs(now() - announced.since) >= REFUSAL_EVENT_INTERVAL_MS)
        announced = { since: now(), byKind: new Map() }
      const [kind, text] = [`${reason} ${rule}`, `${nodeId ?? tokenId ?? ''} ${message}`]
      const texts = announced.byKind.get(kind) ?? new Set<string>()
      if (texts.has(text) || texts.size >= eventLimitOf(reason)) return
      announced.byKind.set(kind, texts.add(text))
      announce({ event: 'join-refused', ...refusal })
    },
    conditions: () => {
      const byRule = new Map<string | undefined, Condition>()
      for (const [nodeId, { serial, condition }] of renewals)
        if (serialOf(nodeId) !== serial) renewals.delete(nodeId)
        else if (!byRule.has(condition.rule)) byRule.set(condition.rule, condition)
      return [...byRule.values()]
    },
  }
}
