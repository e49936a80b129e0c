import type { AgentEvent } from '@leastwise/swarm'
import type { NodeAnnouncement } from '../contract/events.ts'
import { certificateSerialOf } from '../system/credentials.ts'

/** Converts an event of the node's agent to an announcement; null if it is not announced. */
export function toNodeAnnouncement(event: AgentEvent): NodeAnnouncement | null {
  if (event.type === 'managers') return null
  if (event.type === 'renewal-scheduled') return { event: event.type, when: event.at }
  if (event.type === 'renewed' || event.type === 'trust-bundle') {
    const serial = certificateSerialOf(event.credentials)
    const { notAfter } = event.credentials
    return event.type === 'renewed'
      ? { event: event.type, serial, notAfter, reason: event.reason }
      : { event: event.type, serial, notAfter }
  }
  const { type, ...facts } = event
  return { ...facts, event: type } as NodeAnnouncement
}
