import { checkArgument, copyOpenOptions } from '@leastwise/contract'
import { followRenewals } from '@leastwise/mtls/follow-renewals.ts'
import type { ConnectOptions, ManagerClient } from './manager-client.ts'

// Each function loads its code on demand, so a program that uses only `callManager` starts quickly.

/**
 * Connects to a manager in another process. The returned client has the same methods as the manager that `openManager`
 * returns.
 *
 * @throws ClusterError `MANAGER_NOT_RUNNING` if no manager answers, `MANAGER_UNTRUSTED` if a server of another cluster
 * answers, `OPERATOR_REFUSED` or `OPERATOR_IDENTITY_UNFIT` if the identity is not valid.
 *
 * @example
 * ```ts
 * import { connectManager } from 'leastwise/operator'
 *
 * const client = await connectManager({ directory: 'manager' })
 * assert.deepEqual(await client.nodes.list({ role: 'manager' }), manager.nodes.list({ role: 'manager' }))
 * await client.close()
 * ```
 */
export async function connectManager(options: ConnectOptions): Promise<ManagerClient> {
  const copied = followRenewals(copyOpenOptions(options), options, 'identity')
  const clients = await import('./manager-client.ts')
  return await clients.connectManager(copied)
}

/**
 * Creates an operator's private key in a new file that only the file's owner can read. Pass the returned certificate
 * request to `operators.issue`. Then append the `pem` that `operators.issue` returns to the file.
 *
 * @returns PEM of the certificate request.
 * @throws ClusterError `OPERATOR_IDENTITY_UNFIT` if the file exists, or cannot be made.
 */
export async function createIdentityFile(path: string): Promise<string> {
  checkArgument('createIdentityFile', 'path', path, 'the path of a file')
  const files = await import('./identity-file.ts')
  return await files.createIdentityFile(path)
}
