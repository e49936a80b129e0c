import { classifyAddress } from '@leastwise/identity'
import { isManagerUrl } from '../agent/address.ts'
import type { ManagerList, ManagerPeer } from '../session-update.ts'

// Table (rules of a session):
// - addresses | In place of `0.0.0.0`, `::` or port 0, a manager names the address that the connection came in by. Our
//   nodes also keep the addresses that they were started with.
// - URLs | Only a node that came through a URL is told URLs, and it is told no `HOST:PORT`.

const HOST_AND_PORT_PATTERN = /^(.*):(\d+)$/

/** Whether an address is a wildcard address or has port 0. A node cannot connect to such an address. */
export function isUndialable(address: string): boolean {
  const [, host = '', port = ''] = HOST_AND_PORT_PATTERN.exec(address) ?? []
  return Number(port) === 0 || classifyAddress(host.replace(/^\[(.*)\]$/, '$1')) === 'unspecified'
}

/**
 * Returns the managers, with addresses to which a node can connect.
 *
 * @param reached - The address on which the node's connection arrived. This address replaces each address to which the
 * node cannot connect. A node that connected through a URL gets only URLs, because it may be behind a proxy. Other
 * nodes get no URLs, because Docker engines and older nodes cannot parse them.
 */
export function withDialableAddresses(managers: ManagerList, reached: string | null): ManagerList {
  if (reached === null) return managers
  const byAddress = new Map<string, ManagerPeer>()
  for (const manager of managers) {
    if (isManagerUrl(manager.address) && !isManagerUrl(reached)) continue
    const isDialable = isManagerUrl(reached) ? isManagerUrl(manager.address) : !isUndialable(manager.address)
    const address = isDialable ? manager.address : reached
    if (!byAddress.has(address)) byAddress.set(address, { ...manager, address })
  }
  const [first = { ...managers[0], address: reached }, ...rest] = byAddress.values()
  return [first, ...rest]
}
