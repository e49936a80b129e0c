import {
  type Certificate,
  DEFAULT_LIFETIME_MS,
  type ExternalAuthority,
  openExternalAuthority,
  parseClusterId,
  parseNodeId,
} from '@leastwise/identity'
import { type ClientIdentity, createNodeKey, httpsPost } from '@leastwise/identity/node'
import { createId } from '@leastwise/tokens'
import { ClusterError } from '../../../errors.ts'
import type { ExternalCaSettings, FoundingAuthority } from '../../ports/root-signer.ts'
import { nothing, soleRoot } from './new-root.ts'
import { system } from './root-at-hand.ts'

/**
 * An external CA as one manager reaches it, by the root under which it must sign. Nothing is sent yet.
 *
 * @param identity - This manager's own certificate, for servers that want to see one; asked before each request.
 */
export const caBehind =
  (settings: ExternalCaSettings, identity: () => ClientIdentity | null) =>
  (root: Certificate): ExternalAuthority =>
    openExternalAuthority({
      urls: settings.urls,
      http: httpsPost({
        serverRoots: settings.serverRoots ?? root.pem,
        identity: () => settings.client ?? identity(),
      }),
      roots: [root],
      verifier: system.verifier,
      ...(settings.authenticator ? { authenticator: settings.authenticator } : {}),
    })

/** Has every address sign a throw-away request, for a cluster and a node that are nowhere, and judges what comes back. */
export async function tryOut(
  ca: ExternalAuthority,
  { lifetimeMs, ...options }: { readonly now: number; readonly lifetimeMs: number; readonly signal: AbortSignal },
): Promise<void> {
  const [nodeId, clusterId] = [parseNodeId(createId(system.random)), parseClusterId(createId(system.random))]
  await ca.dryRun(createNodeKey(), { nodeId, clusterId, role: 'worker', lifetimeMs }, options)
}

/**
 * The authority of a new cluster whose key somebody else holds, once it was tried out.
 *
 * @throws ClusterError `USAGE` without a root; the codes of the root's reading and of the dry run.
 */
export async function foundOutside(
  settings: ExternalCaSettings,
  { now, signal }: { readonly now: number; readonly signal: AbortSignal },
): Promise<FoundingAuthority> {
  const { root: pem = null } = settings
  if (pem === null)
    throw new ClusterError('USAGE', 'the root of the external CA is missing; name its file with --external-ca-root')
  const refusal = '--external-ca-root names a file with one root certificate and no other'
  const root = await soleRoot(pem, now, refusal)
  const signing = caBehind(settings, () => null)(root)
  await tryOut(signing, { now, lifetimeMs: DEFAULT_LIFETIME_MS, signal })
  return { root: { certificate: root.pem, privateKey: null }, signing, discard: nothing }
}
