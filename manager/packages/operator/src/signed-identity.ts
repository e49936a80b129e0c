import { existsSync, mkdirSync } from 'node:fs'
import { createSignedManagerCheck, openMetadataVerifiedMarker } from '@leastwise/peer'
import { type NodeTrust, openTrustPolicy } from '@leastwise/peer/node-trust'
import { type OperatorTlsIdentity, readIdentityFile } from './identity-file.ts'

/**
 * Reads an operator's identity. With `trust`, the identity accepts only managers that the operators have signed. A
 * directory next to the file records that `trust` was used, and holds the verified metadata.
 *
 * @param signal - Ends the refreshes of the metadata.
 * @throws ClusterError `USAGE` if the identity file was used with `trust` before, and `trust` is now missing.
 */
export async function openOperatorIdentity(
  file: string,
  trust: ((home: string) => NodeTrust) | null,
  signal: AbortSignal,
): Promise<OperatorTlsIdentity> {
  const identity = readIdentityFile(file, Date.now())
  const home = `${file}.trust`
  if (trust === null && !existsSync(home)) return identity
  mkdirSync(home, { recursive: true, mode: 0o700 })
  const policy = await openTrustPolicy(trust?.(home), openMetadataVerifiedMarker(home), signal)
  return policy === null
    ? identity
    : { ...identity, managers: { ...identity.managers, authorize: createSignedManagerCheck(policy) } }
}
