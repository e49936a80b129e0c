// A valid certificate only proves that a server is some node of the cluster. These checks let a client require a role,
// a node or a zone, so that a malicious worker cannot pose as its server.

import type { PeerCertificate } from 'node:tls'
import { checkOptions } from '@leastwise/base'
import { parseCertificate } from '../../../certificate/certificate.ts'
import { type Role, roleName } from '../../../certificate/node-identity.ts'
import { IdentityError } from '../../../errors.ts'
import { checkNodeId, checkRole, checkZone } from '../../../helpers/argument-checks.ts'
import type { ManagerServerName } from '../../tls/tls-options.ts'
import { certifiedZone } from '../certified-zone.ts'
import { TYPES } from '../given-files.ts'

/** What a client requires of its server. */
export interface WantedServer {
  readonly role?: Role
  readonly nodeId?: string
  readonly zone?: string
}

export const WANTED_SERVER_OPTIONS = { role: 'a string?', nodeId: 'a string?', zone: 'a string?' } as const

/** The TLS options with which a client accepts only the wanted server. */
interface ServerChecks {
  readonly servername: ManagerServerName
  readonly checkServerIdentity?: (host: string, certificate: PeerCertificate) => Error | undefined
}

/** Each wanted server has its own pool, because a connection is checked only when it is opened. */
export const poolKeyOf = ({ role, nodeId, zone }: WantedServer): string => JSON.stringify([role, nodeId, zone])

/** @param call - The name of the calling method, for error messages. */
export function checksFor(call: string, server: WantedServer): ServerChecks {
  const { role, nodeId, zone } = checkOptions(call, server, WANTED_SERVER_OPTIONS, TYPES)
  // A field that is `undefined` by mistake is refused. Otherwise the client would accept more servers.
  if ('zone' in server) checkZone('zone', zone)
  // Without a role and a zone, the id is required.
  const lacksRoleAndZone = (role ?? zone) === undefined
  if ('nodeId' in server || lacksRoleAndZone) checkNodeId('nodeId', nodeId)
  // `role: undefined` is allowed only beside an id, because the id already names one server.
  if (role !== undefined || ('role' in server && nodeId === undefined)) checkRole('role', role)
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
