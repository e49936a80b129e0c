// A machine's side of a join. It first verifies the roots, by the digest in its token, and then sends its request only to
// a manager of those roots. So a false server never sees the token. The private key never leaves the machine.
//
// For a machine that has joined already, `unknownRootsIn` compares the roots in its options with those that it knows.

import { parseTrustBundle, verifyTrustBundleRoots } from '@leastwise/identity/certificate/trust-bundle.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import type { Clock } from '@leastwise/identity/ports.ts'
import { createPendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import type { ManagerTrust } from '@leastwise/mtls/tls/peers/manager-check.ts'
import { type Credentials, createRequestDeadline, requestCredentials } from '@leastwise/protocol/credentials.ts'
import { readPem } from '@leastwise/protocol/given-files.ts'
import { warnOfIgnoredAgent } from '@leastwise/protocol/ignored-agent.ts'
import { rootsOf } from '../evictions/identity-roots.ts'
import type { JoiningIdentityOptions } from '../identity-types.ts'
import type { IdentityFile } from '../stored/identity-file.ts'
import { withoutCertificate } from '../tls/request-clients.ts'
import { digestIn, hasDigest, isBundleGiven, obtainTrustBundle } from './trust-bundle-source.ts'

/** What one attempt to join needs. */
export interface Joining extends Pick<JoiningIdentityOptions, 'connect' | 'token'> {
  readonly trustBundle?: JoiningIdentityOptions['trustBundle'] | undefined
  readonly join?: JoiningIdentityOptions['join'] | undefined
  /** True if `join` is a function of this package, and not of the application. */
  readonly isOwn?: boolean
}

/** Removes the roots that this machine has seen replaced. Its options may still name one, and its key may be stolen. */
function withoutFormerRoots(givenRoots: string, file: IdentityFile): string {
  const { credentials, formerRoots } = file.record()
  // A former root that the machine trusts again is not removed.
  const retiredRoots = formerRoots.filter((pem) => credentials?.trustBundle.includes(pem) !== true)
  const remainingRoots = retiredRoots.reduce((bundle, pem) => bundle.replaceAll(pem, ''), givenRoots)
  if (remainingRoots !== '') return remainingRoots
  throw new IdentityError(
    'CA_DIGEST_MISMATCH',
    'the token or the trust bundle is for a previous root; get a new one, or remove the identity if the CA has that root again',
  )
}

/** Verifies the trust bundle, gets the first certificate, and stores it. */
export async function joinAndSave(
  { token, trustBundle: source, join, connect, isOwn = false }: Joining,
  file: IdentityFile,
  clock: Clock,
  managerTrust: ManagerTrust = {},
): Promise<Credentials> {
  if (source === undefined || join === undefined)
    throw new TypeError('openIdentity: this machine has not joined yet; give trustBundle and join')
  using deadline = createRequestDeadline(undefined, clock)
  const { signal } = deadline
  const obtainedBundle = await obtainTrustBundle(source, token, signal)
  const trustBundle = withoutFormerRoots(obtainedBundle, file)
  await verifyTrustBundleRoots(parseTrustBundle(trustBundle), { verifier: systemVerifier, now: clock.now() })
  // The request is stored before it is sent. If the answer is lost, the next attempt sends the same request, and the
  // server can repeat its answer without another use of the token.
  const key = file.record().pendingKey ?? (await createPendingKey())
  await file.update(() => ({ pendingKey: key }))
  // The application's `join` may bypass the agent that verifies the server. Only that agent calls `authorize`, so the
  // application gets a warning if `noteVerified` has not run.
  let hasVerifiedServer = false
  const noteVerified = (): void => {
    hasVerifiedServer = true
  }
  using route = withoutCertificate(join, connect, trustBundle, { ...managerTrust, authorize: noteVerified })
  const sendRequest = async (): Promise<Credentials> =>
    await requestCredentials(key, { name: 'join', ...route, trustBundle, signal, now: () => clock.now() })
  const credentials = await (isOwn ? sendRequest() : warnOfIgnoredAgent(sendRequest, () => hasVerifiedServer))
  return await saveJoined(credentials, file)
}

/** Stores the first certificate of a node. It may replace that of an expired node of the same CA. */
export async function saveJoined(credentials: Credentials, file: IdentityFile): Promise<Credentials> {
  const { clusterId } = file.record().credentials ?? credentials
  if (clusterId !== credentials.clusterId) throw identityOfAnotherCa()
  // The previous credentials and the key links belong to the replaced node, so they are dropped.
  await file.update(() => ({ credentials, pendingKey: null, previous: null, keyLinks: new Uint8Array() }))
  return credentials
}

/** Returns false for a malformed token. A machine that has joined needs no token, so it may pass a placeholder. */
function isTokenOfAnotherCa(token: string | Uint8Array, bundles: readonly string[]): boolean {
  try {
    const digest = digestIn(token)
    return !bundles.some((bundle) => hasDigest(bundle, digest))
  } catch {
    return false
  }
}

/**
 * Says how many roots that the options name are unknown to the machine. It knows its former roots too.
 *
 * `all` suggests another CA. But an expired machine may have missed a root rotation, so both `all` and `some` are a
 * reason for it to join again.
 */
export function unknownRootsIn(
  { token, trustBundle: source }: Pick<Joining, 'token' | 'trustBundle'>,
  { trustBundle }: Credentials,
  formerRoots: readonly string[],
): 'all' | 'none' | 'some' {
  // The digest in a token may be that of a whole bundle, or that of one root.
  const knownRoots = [trustBundle, ...rootsOf(trustBundle), ...formerRoots]
  // Around a root rotation, the settings of a machine have both roots.
  const givenRoots = isBundleGiven(source)
    ? readPem('root certificate', source, 'trustBundle').split(/^(?=-----BEGIN )/m)
    : []
  if (token !== undefined && isTokenOfAnotherCa(token, knownRoots)) return 'all'
  if (givenRoots.every((root) => knownRoots.includes(root))) return 'none'
  return givenRoots.some((root) => knownRoots.includes(root)) ? 'some' : 'all'
}

export const identityOfAnotherCa = (): IdentityError =>
  new IdentityError(
    'IDENTITY_OF_ANOTHER_CA',
    'the stored identity is of another CA than the one in the options; if your server has lost its ca.state, restore it; to join the new CA, remove the identity',
  )
