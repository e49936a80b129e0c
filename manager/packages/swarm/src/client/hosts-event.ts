import { copyArgument, copyData } from '@leastwise/base'
import type { AgentEvent, NodeCredentials } from './events.ts'

const copies = new WeakMap<NodeCredentials, NodeCredentials>()
const withoutKey = (credentials: NodeCredentials): object => ({ ...credentials, privateKey: '[secret]' })

/**
 * Returns the host's copy of the credentials. `saveCredentials` and the event get the same one. It keeps its private
 * key, also in its own JSON, which a host may store. But `console.log` leaves the key out.
 */
export function toHostsCredentials(own: NodeCredentials): NodeCredentials {
  const known = copies.get(own)
  if (known !== undefined) return known
  const copy = copyArgument(own)
  copies.set(own, copy)
  return Object.defineProperty(copy, Symbol.for('nodejs.util.inspect.custom'), { value: () => withoutKey(copy) })
}

/** Copies an event for the host. Its `credentials` are not enumerable, so that no logger prints the private key. */
export function toHostsEvent(own: AgentEvent): AgentEvent {
  if (!('credentials' in own)) return copyData(own)
  const credentials = { value: toHostsCredentials(own.credentials), enumerable: false }
  return Object.defineProperty({ ...own }, 'credentials', credentials)
}
