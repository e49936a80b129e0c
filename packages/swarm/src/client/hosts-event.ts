import { copyData } from '@leastwise/base'
import type { AgentEvent } from './events.ts'

/**
 * Copies an event for the host. Its credentials keep their private key, also in their own JSON, which a host may store.
 * But `console.log` and the JSON of the whole event leave the key out.
 */
export function toHostsEvent(own: AgentEvent): AgentEvent {
  const event = copyData(own)
  if (!('credentials' in event)) return event
  const shown = (): object => ({ ...event.credentials, privateKey: '[secret]' })
  Object.defineProperty(event.credentials, Symbol.for('nodejs.util.inspect.custom'), { value: shown })
  return Object.defineProperty(event, 'toJSON', { value: () => ({ ...event, credentials: shown() }) })
}
