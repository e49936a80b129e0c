import { ClusterError } from '@leastwise/contract'
import type { ExternalAuthority } from '@leastwise/external/ca/external-authority.ts'
import { connectExternalCa, type ExternalCaOptions } from '@leastwise/external/ca/node/connect-external-ca.ts'
import { parseClusterId, parseNodeId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { DEFAULT_LIFETIME_MS } from '@leastwise/identity/issuing/lifetime.ts'
import { createNodeKey } from '@leastwise/identity/node/signer.ts'
import { createId } from '@leastwise/tokens/id.ts'
import type { ExternalCaSettings, NewClusterAuthority } from '../../ports/root-signer.ts'
import { systemCrypto } from './local-issuer.ts'
import { doNothing, parseSingleRoot } from './new-root.ts'

/** Returns the settings that `connectExternalCa` takes. */
export function connectionOf(settings: ExternalCaSettings): ExternalCaOptions {
  const { root: _root, forNextRoot: _forNextRoot, ...connection } = settings
  return connection
}

/**
 * Tests the external CA. Sends a certificate request for a fictitious cluster and node to each address of the CA, and
 * validates the returned certificates.
 */
export async function testExternalCa(
  ca: ExternalAuthority,
  { lifetimeMs, ...options }: { readonly now: number; readonly lifetimeMs: number; readonly signal: AbortSignal },
): Promise<void> {
  const [nodeId, clusterId] = [
    parseNodeId(createId(systemCrypto.random)),
    parseClusterId(createId(systemCrypto.random)),
  ]
  await ca.dryRun(createNodeKey(), { nodeId, clusterId, role: 'worker', lifetimeMs }, options)
}

/**
 * Tests the external CA with a trial request, and returns the signing authority for a new cluster whose root key is in
 * that CA.
 *
 * @throws ClusterError `USAGE` if the settings have no root certificate; also the errors of parsing the root and of the
 * trial request.
 */
export async function openExternalCaForNewCluster(
  settings: ExternalCaSettings,
  { now, signal }: { readonly now: number; readonly signal: AbortSignal },
): Promise<NewClusterAuthority> {
  const { root: pem = null } = settings
  if (pem === null)
    throw new ClusterError('USAGE', 'the root of the external CA is missing; name its file with --external-ca-root')
  const refusal = '--external-ca-root names a file with one root certificate and no other'
  const root = await parseSingleRoot(pem, now, refusal)
  const signing = connectExternalCa(connectionOf(settings), root)
  await testExternalCa(signing, { now, lifetimeMs: DEFAULT_LIFETIME_MS, signal })
  return { root: { certificate: root.pem, privateKey: null }, signing, discard: doNothing }
}
