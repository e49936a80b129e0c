// An application's database may return a number as text. This file turns the numbers of membership events back.

import { withStoredNumbers } from '@leastwise/base'
import type { MembershipEvent } from './membership-events.ts'

const NUMBERS = ['admittedAt', 'askedAt', 'at', 'latestNotAfter', 'notAfter', 'removeAfterMs', 'roleEpoch', 'until']

const withNumbers = <Row extends object>(row: Row): Row => withStoredNumbers(row, NUMBERS)

/** Reads an event from an application's database. The end of an eviction cannot be computed from an expiry as text. */
export function readStoredEvent(event: MembershipEvent): MembershipEvent {
  if (event.type === 'renewal-received' && event.by) return { ...event, by: withNumbers(event.by) }
  if (event.type !== 'node-restored') return withNumbers(event)
  let node = withNumbers(event.node)
  for (const name of ['accepted', 'certificates'] as const) {
    const list = node[name]
    if (list?.some((row) => withNumbers(row) !== row) === true) node = { ...node, [name]: list.map(withNumbers) }
  }
  return { ...event, node }
}
