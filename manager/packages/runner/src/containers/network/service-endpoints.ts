import { ClusterError, warnOnce } from '@leastwise/contract'
import type { Task } from '@leastwise/swarm'
import type { ContainerSettings, PublishedPort } from '../container-options.ts'

/** The ways in which clients reach a container. */
export interface ServiceEndpoints {
  /** The container's host name on the worker's container network; null for none. */
  readonly hostName: string | null
  readonly ports: readonly PublishedPort[]
}

/**
 * Returns the endpoints of a task's container.
 *
 * @param isImageOfService - False if the operators have signed another image for the task's service.
 * @throws ClusterError `TASK_UNTRUSTED` if a copy needs the ports of a service for which it is not signed.
 */
export type GrantEndpoints = (task: Task, isImageOfService: boolean) => ServiceEndpoints

const NO_ENDPOINTS: ServiceEndpoints = { hostName: null, ports: [] }
/** The engine resolves names only on networks that a user has created. */
const BUILT_IN_NETWORK_PATTERN = /^(?:bridge|default|host|none|container:.*)$/
/**
 * With a dot, a manager could answer for a host of the Internet. With upper case, it could answer for another service.
 */
const HOST_NAME_PATTERN = /^[a-z][\da-z-]*$/

/** Gives the name and the ports of a service to the copies of that service. */
export function createEndpointGrants(settings: Pick<ContainerSettings, 'network' | 'ports'>): GrantEndpoints {
  const hasNames = !BUILT_IN_NETWORK_PATTERN.test(settings.network)
  return ({ serviceName: service, slot }, isImageOfService) => {
    if (slot === 0) return NO_ENDPOINTS
    const ports = settings.ports.filter((port) => port.service === service)
    const hostName = hasNames && HOST_NAME_PATTERN.test(service) ? service : null
    if (ports.length === 0 && hostName === null) return NO_ENDPOINTS
    if (!isImageOfService) {
      const cause = `the operators have signed another image for the service ${service}`
      const remedy = `sign this one with --service ${service}`
      if (ports.length > 0) throw new ClusterError('TASK_UNTRUSTED', `NOT_SIGNED: ${cause}, which has ports; ${remedy}`)
      warnOnce('LEASTWISE_CONTAINER', `A container gets no host name, because ${cause}; ${remedy}.`)
      return NO_ENDPOINTS
    }
    return { hostName, ports }
  }
}

/**
 * Returns the host name that a copy sees as its own; null if the engine chooses it. The slot comes first, because a
 * newer engine resolves this name on the network, and no service has a name that begins with a digit.
 */
export const ownHostNameOf = ({ serviceName, slot }: Task, network: string): string | null =>
  slot === 0 || /^(?:host|container:.*)$/.test(network) || !HOST_NAME_PATTERN.test(serviceName)
    ? null
    : `${slot}-${serviceName}`
