import { withStoredNumbers } from '@leastwise/base'
import type { MembershipEvent } from './membership-events.ts'

const NUMBERS = ['admittedAt', 'askedAt', 'at', 'latestNotAfter', 'notAfter', 'removeAfterMs', 'roleEpoch', 'until']

const read = <Row extends object>(row: Row): Row => withStoredNumbers(row, NUMBERS)

/** Reads an event from a host's database. The end of an eviction cannot be computed from an expiry as text. */
export function readStoredEvent(event: MembershipEvent): MembershipEvent {
  if (event.type === 'renewal-received' && event.by) return { ...event, by: read(event.by) }
  if (event.type !== 'node-restored') return read(event)
  let node = read(event.node)
  for (const name of ['accepted', 'certificates'] as const) {
    const list = node[name]
    if (list?.some((one) => read(one) !== one) === true) node = { ...node, [name]: list.map(read) }
  }
  return { ...event, node }
}
