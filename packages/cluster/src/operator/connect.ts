import { checkArgument } from '../system/options.ts'
import type { ConnectOptions, ManagerClient } from './manager-client.ts'

// Each function loads its code on demand, so a program that uses only `callManager` starts quickly.

/**
 * Connects to a manager in another process, and gives the same calls that `openManager` gives.
 *
 * @throws ClusterError `MANAGER_NOT_RUNNING` if no manager answers, `MANAGER_UNTRUSTED` if a server of another cluster
 * does, `OPERATOR_REFUSED` or `OPERATOR_IDENTITY_UNFIT` if the identity is not valid.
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
  const clients = await import('./manager-client.ts')
  return await clients.connectManager(options)
}

/**
 * Makes a key for an operator, in a new file that only its owner can read. Give the result to `operators.issue`, and
 * append the `pem` of that answer to the file.
 *
 * @returns PEM of the certificate request.
 * @throws ClusterError `OPERATOR_IDENTITY_UNFIT` if the file exists, or cannot be made.
 */
export async function createIdentityFile(path: string): Promise<string> {
  checkArgument('createIdentityFile', 'path', path, 'the path of a file')
  const files = await import('./identity-file.ts')
  return await files.createIdentityFile(path)
}
