import { type CredentialKind, findCredential } from '@leastwise/base'
import { ClusterError } from '../errors.ts'

export { decodeText } from '@leastwise/base'

/**
 * Finds the join token or unlock key anywhere in a user's input.
 *
 * @throws ClusterError `USAGE` if the input contains several tokens or keys.
 */
export const extractCredential = (kind: CredentialKind, given: string | Uint8Array): string =>
  findCredential(kind, given, (message) => new ClusterError('USAGE', message))
