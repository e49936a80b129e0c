import { classifyAddress } from '@leastwise/identity'
import type { ManagerList, ManagerPeer } from '../session-update.ts'

// Table (rules of a session):
// - addresses | In place of `0.0.0.0`, `::` or port 0, a manager names the address that the connection came in by. Our
//   nodes also keep the addresses that they were started with.

const UNDIALABLE = /^(.*):(\d+)$/

/** Whether nobody can dial an address: that of all interfaces at once, or one whose port the system was to choose. */
export function isUndialable(address: string): boolean {
  const [, host = '', port = ''] = UNDIALABLE.exec(address) ?? []
  return Number(port) === 0 || classifyAddress(host.replace(/^\[(.*)\]$/, '$1')) === 'unspecified'
}

/**
 * The managers as a node can dial them.
 *
 * @param reached - Where its own connection has reached this manager: that stands in for addresses that nobody can dial.
 */
export function dialable(managers: ManagerList, reached: string | null): ManagerList {
  if (reached === null) return managers
  const byAddress = new Map<string, ManagerPeer>()
  for (const manager of managers) {
    const address = isUndialable(manager.address) ? reached : manager.address
    if (!byAddress.has(address)) byAddress.set(address, { ...manager, address })
  }
  const [first = managers[0], ...rest] = byAddress.values()
  return [first, ...rest]
}
