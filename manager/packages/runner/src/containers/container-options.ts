import { isIP } from 'node:net'
import { resolve } from 'node:path'
import type { ContainerOptions } from '@leastwise/agent'
import { ClusterError, validateOptions } from '@leastwise/contract'
import { parseVolumes, type ServiceVolume } from './volumes/container-volumes.ts'

/** A host port that is forwarded to the containers of one service. */
export interface PublishedPort {
  readonly service: string
  /** The host's IP address on which the port is published; empty for all addresses. */
  readonly hostIp: string
  readonly hostPort: string
  /** The container's port with its protocol, such as `3306/tcp`. */
  readonly containerPort: string
}

/** {@link ContainerOptions} after parsing. */
export interface ContainerSettings {
  readonly socket: string
  readonly network: string
  readonly ports: readonly PublishedPort[]
  readonly volumes: readonly ServiceVolume[]
  readonly noHealthCheck: readonly string[]
  readonly registryAuth: string | null
  readonly init: boolean
}

const PORT_PATTERN = /^([\w.-]+)=(?:([\d.]+):|\[([\da-f:.]+)\]:)?([1-9]\d*):([1-9]\d*)(?:\/(tcp|udp))?$/i
const MAX_PORT = 65_535

function parsePublishedPort(text: string): PublishedPort {
  const [, service, ipv4, ipv6, hostPort = '', port = '', protocol = 'tcp'] = PORT_PATTERN.exec(text) ?? []
  const hostIp = ipv4 ?? ipv6 ?? ''
  if (service === undefined || (hostIp !== '' && isIP(hostIp) === 0) || Math.max(+hostPort, +port) > MAX_PORT)
    throw new ClusterError(
      'USAGE',
      `${JSON.stringify(text)} is not a port for containers; write SERVICE=[IP:]HOST_PORT:CONTAINER_PORT[/udp]`,
    )
  return { service, hostIp, hostPort, containerPort: `${port}/${protocol.toLowerCase()}` }
}

/**
 * Validates and parses the option `containers`.
 *
 * @throws TypeError if an option has the wrong type, and ClusterError `USAGE` for an invalid port or volume.
 */
export function parseContainerOptions(given: ContainerOptions | string): ContainerSettings {
  const options: ContainerOptions = typeof given === 'string' ? { socket: given } : given
  const { socket, network, ports, volumes, noHealthCheck, registryAuth } = validateOptions(
    'openNode: containers',
    options,
    {
      socket: 'the path of a file',
      network: 'a name or id?',
      ports: 'a list of strings?',
      volumes: 'a list of strings?',
      noHealthCheck: 'a list of strings?',
      registryAuth: 'the path of a file?',
      init: 'true or false?',
    },
  )
  const path = socket.replace(/^unix:\/\//, '')
  if (/^\w+:\/\//.test(path))
    throw new ClusterError('USAGE', 'the container engine has to run on this machine; give the path of its socket')
  const published = (ports ?? []).map(parsePublishedPort)
  if (published.length > 0 && (network === 'host' || network === 'none'))
    throw new ClusterError('USAGE', `containers on the network ${network} cannot publish ports; leave the ports out`)
  return {
    socket: resolve(path),
    network: network ?? 'default',
    ports: published,
    volumes: parseVolumes(volumes ?? []),
    noHealthCheck: [...(noHealthCheck ?? [])],
    registryAuth: registryAuth === undefined ? null : resolve(registryAuth),
    init: options.init ?? true,
  }
}
