import type { RequestOptions } from 'node:https'
import { clientContextOptions } from '@leastwise/identity/node'
import { ClusterError, codeOf } from '../errors.ts'
import { type Address, formatAddress } from '../system/address.ts'
import type { OperatorTlsIdentity } from './identity-file.ts'

/** A remote manager, and the identity with which to connect. */
export interface RemoteManager {
  readonly address: Address
  readonly identity: OperatorTlsIdentity
}

/**
 * The request options for a remote manager. They accept only a manager of the operator's cluster that was not evicted
 * when the identity was issued.
 */
export const remoteOptions = ({ address, identity }: RemoteManager): RequestOptions & { ALPNProtocols: string[] } => ({
  ...clientContextOptions(identity, 'swarm-manager', identity.managers),
  ALPNProtocols: ['http/1.1'],
  host: address.host,
  port: address.port,
  agent: false,
})

const GONE: ReadonlySet<string> = new Set(['ECONNREFUSED', 'EHOSTUNREACH', 'ENETUNREACH', 'ENOTFOUND', 'ETIMEDOUT'])

/** Turns a connection error into the error for the caller. */
export function remoteFailure(error: unknown, { address }: RemoteManager): unknown {
  const code = codeOf(error)
  if (code === null || code === 'MANAGER_UNSIGNED' || error instanceof ClusterError) return error
  const where = formatAddress(address)
  if (GONE.has(code))
    return new ClusterError('MANAGER_NOT_RUNNING', `no manager answers operators at ${where}; check the address`)
  if (code === 'ECONNRESET' || code === 'EPIPE' || code.includes('ALERT'))
    return new ClusterError(
      'OPERATOR_REFUSED',
      `the manager at ${where} does not take this identity; check that the port is that of --operator-listen and the identity of the same cluster, or get a new one`,
    )
  return new ClusterError(
    'MANAGER_UNTRUSTED',
    `what answers at ${where} does not prove to be a manager of this cluster (${code}); check the address, and suspect the network`,
  )
}
