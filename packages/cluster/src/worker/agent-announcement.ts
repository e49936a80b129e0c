import type { AgentEvent } from '@leastwise/swarm'
import type { NodeAnnouncement } from '../contract/events.ts'
import { serialOf } from '../system/credentials.ts'

/** What the node tells of an event of its agent; null for nothing. */
export function announcementOf(event: AgentEvent): NodeAnnouncement | null {
  if (event.type === 'managers') return null
  if (event.type === 'renewal-scheduled') return { event: event.type, when: event.at }
  if (event.type === 'renewed' || event.type === 'trust-bundle') {
    const serial = serialOf(event.credentials)
    const { notAfter } = event.credentials
    return event.type === 'renewed'
      ? { event: event.type, serial, notAfter, reason: event.reason }
      : { event: event.type, serial, notAfter }
  }
  const { type, ...facts } = event
  return { ...facts, event: type } as NodeAnnouncement
}
