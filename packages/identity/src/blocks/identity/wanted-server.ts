import type { PeerCertificate } from 'node:tls'
import { checkOptions } from '@leastwise/base'
import { checkNodeId, checkRole } from '../../argument-checks.ts'
import { IdentityError } from '../../errors.ts'
import { type Role, roleName } from '../../membership/node-identity.ts'
import type { ManagerServerName } from '../../node/tls/tls-options.ts'
import { TYPES } from '../given-files.ts'

/** The role or the node id that a client requires of its server. */
export interface WantedServer {
  readonly role?: Role
  readonly nodeId?: string
}

export const WANTED_SERVER_OPTIONS = { role: 'a string?', nodeId: 'a string?' } as const

/** The TLS options with which a client accepts only the wanted server. */
interface ServerChecks {
  readonly servername: ManagerServerName
  readonly checkServerIdentity?: (host: string, certificate: PeerCertificate) => Error | undefined
}

/** @param call - The name of the calling method, for error messages. */
export function checksFor(call: string, server: WantedServer): ServerChecks {
  const { role, nodeId } = checkOptions(call, server, WANTED_SERVER_OPTIONS, TYPES)
  // A `nodeId` that is `undefined` by mistake is refused. Otherwise the client would accept any manager.
  if ('nodeId' in server || role === undefined) checkNodeId('nodeId', nodeId)
  if (role !== undefined) checkRole('role', role)
  const servername = role === undefined ? 'swarm-node' : roleName(role)
  if (nodeId === undefined) return { servername }
  // This check runs after the chain and the form of the subject were verified.
  const checkServerIdentity = (_host: string, { subject }: PeerCertificate): Error | undefined =>
    subject.CN === nodeId
      ? undefined
      : new IdentityError('PEER_WRONG_NODE', `the server is not the node ${nodeId}; check its address`)
  return { servername, checkServerIdentity }
}
