// A valid certificate only proves that a server is some node of the cluster. These checks let a client require a role,
// a node or a zone, so that a malicious worker cannot pose as its server.

import type { PeerCertificate } from 'node:tls'
import { readOptions } from '@leastwise/base'
import { parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { roleName } from '@leastwise/identity/certificate/names/node-identity.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { hasPeerLimits, PEER_LIMIT_RULES, type PeerLimits } from '@leastwise/identity/verifying/peer-limits.ts'
import type { ManagerServerName } from '@leastwise/mtls/tls/options/tls-options.ts'
import { certifiedZone } from '@leastwise/protocol/certified-zone.ts'

/** Checks the argument that names a server. The default is any manager. */
export function readWantedServer(call: string, server: PeerLimits = { role: 'manager' }): PeerLimits {
  const wantedServer = readOptions(call, server, PEER_LIMIT_RULES)
  if (!hasPeerLimits(wantedServer)) throw new TypeError(`${call}: give the role, the zone or the nodeId of the server`)
  return wantedServer
}

/** The TLS options with which a client accepts only the wanted server. */
interface ServerChecks {
  readonly servername: ManagerServerName
  readonly checkServerIdentity?: (host: string, certificate: PeerCertificate) => Error | undefined
}

/** Each wanted server has its own pool, because a connection is checked only when it is opened. */
export const poolKeyOf = ({ role, nodeId, zone }: PeerLimits): string => JSON.stringify([role, nodeId, zone])

/** Takes a result of {@link readWantedServer}. */
export function checksFor({ role, nodeId, zone }: PeerLimits): ServerChecks {
  // The role is checked through the TLS server name. `swarm-node` stands for either role.
  const servername = role === undefined ? 'swarm-node' : roleName(role)
  if (nodeId === undefined && zone === undefined) return { servername }
  // This check runs after the chain, the subject and the names were verified.
  const checkServerIdentity = (_host: string, { subject, raw }: PeerCertificate): Error | undefined => {
    if (nodeId !== undefined && subject.CN !== nodeId)
      return new IdentityError('PEER_WRONG_NODE', `the server is not the node ${nodeId}; check its address`)
    if (zone !== undefined && certifiedZone(parseCertificate(raw)).zone !== zone)
      return new IdentityError('PEER_WRONG_ZONE', `the server is not in the zone ${zone}; check its address`)
    return undefined
  }
  return { servername, checkServerIdentity }
}
