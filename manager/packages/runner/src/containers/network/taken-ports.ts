import { readFile } from 'node:fs/promises'
import type { PublishedPort } from '../container-options.ts'
import { getNestedField } from '../engine/engine-api.ts'

/** A port of this machine that is in use. */
interface UsedPort {
  /** The port with its protocol, such as `3306/tcp`. */
  readonly port: string
  /** The IPv4 address; empty for all addresses, and for any IPv6 address. */
  readonly ip: string
}

/** A line of the kernel's socket tables: a TCP socket that listens (0A), or a UDP socket without a peer (07). */
const OPEN_SOCKET_PATTERN = /^ *\d+: ([\dA-F]+):([\dA-F]{4}) 0+:0000 (?:0A|07) /gm

const toIpv4OrEmpty = (ip: string): string => (ip === '0.0.0.0' || ip.includes(':') ? '' : ip)

/** Lists the ports on which programs listen, as far as this process can see them. */
async function listOpenSockets(table: string): Promise<readonly UsedPort[]> {
  const text = await readFile(`/proc/net/${table}`, 'utf8').catch(() => '')
  return [...text.matchAll(OPEN_SOCKET_PATTERN)].map(([, address = '', port = '']) => ({
    port: `${Number.parseInt(port, 16)}/${table.slice(0, 3)}`,
    ip: table.endsWith('6') ? '' : toIpv4OrEmpty(Buffer.from(address, 'hex').reverse().join('.')),
  }))
}

function listPortsOfContainer(container: unknown): readonly UsedPort[] {
  const ports = getNestedField(container, 'Ports')
  return (Array.isArray(ports) ? ports : []).map((one: unknown) => ({
    port: `${String(getNestedField(one, 'PublicPort'))}/${String(getNestedField(one, 'Type'))}`,
    ip: toIpv4OrEmpty(String(getNestedField(one, 'IP'))),
  }))
}

/**
 * Returns the services that cannot publish one of their ports, because another container or program holds it. The
 * result is an estimate: a worker in a container does not see the programs of its machine.
 *
 * @param containers - The engine's list of running containers.
 * @param inUse - The services of which this worker has a container. They hold their own ports.
 */
export async function findServicesWithTakenPorts(
  ports: readonly PublishedPort[],
  containers: readonly unknown[],
  inUse: ReadonlySet<string>,
): Promise<readonly string[]> {
  const wanted = ports.filter(({ service }) => !inUse.has(service))
  if (wanted.length === 0) return []
  const sockets = await Promise.all(['tcp', 'tcp6', 'udp', 'udp6'].map(listOpenSockets))
  const used = [...containers.flatMap(listPortsOfContainer), ...sockets.flat()]
  const isTaken = ({ containerPort, hostIp, hostPort }: PublishedPort): boolean => {
    const [port, ip] = [containerPort.replace(/^\d+/, hostPort), toIpv4OrEmpty(hostIp)]
    return used.some((other) => other.port === port && (other.ip === ip || other.ip === '' || ip === ''))
  }
  return wanted.filter(isTaken).map(({ service }) => service)
}
