import { classifyAddress } from '@leastwise/identity'
import type { ManagerList, ManagerPeer } from '../session-update.ts'

// Table (rules of a session):
// - addresses | In place of `0.0.0.0`, `::` or port 0, a manager names the address that the connection came in by. Our
//   nodes also keep the addresses that they were started with.

const UNDIALABLE = /^(.*):(\d+)$/

/** Whether an address cannot be dialed, because it stands for all interfaces or has port 0. */
export function isUndialable(address: string): boolean {
  const [, host = '', port = ''] = UNDIALABLE.exec(address) ?? []
  return Number(port) === 0 || classifyAddress(host.replace(/^\[(.*)\]$/, '$1')) === 'unspecified'
}

/**
 * Returns the managers with addresses that a node can dial.
 *
 * @param reached - The address on which the node's connection arrived. It replaces addresses that cannot be dialed.
 */
export function withDialableAddresses(managers: ManagerList, reached: string | null): ManagerList {
  if (reached === null) return managers
  const byAddress = new Map<string, ManagerPeer>()
  for (const manager of managers) {
    const address = isUndialable(manager.address) ? reached : manager.address
    if (!byAddress.has(address)) byAddress.set(address, { ...manager, address })
  }
  const [first = managers[0], ...rest] = byAddress.values()
  return [first, ...rest]
}
