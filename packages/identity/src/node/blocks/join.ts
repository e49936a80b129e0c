import { Agent } from 'node:https'
import { createDeadline } from '@leastwise/base'
import { IdentityError } from '../../errors.ts'
import type { Clock } from '../../ports.ts'
import { parseTrustBundle, verifyTrustBundleRoots } from '../../verifying/trust-bundle.ts'
import { systemVerifier } from '../signer.ts'
import { anonymousContextOptions } from '../tls-options.ts'
import { type Credentials, createPendingKey, REQUEST_TIMEOUT_MS, requestCredentials } from './credentials.ts'
import { readPem } from './given-files.ts'
import type { IdentityFile } from './identity-file.ts'
import type { JoiningIdentityOptions } from './identity-types.ts'
import { digestIn, hasDigest, isBundleGiven, obtainTrustBundle } from './trust-bundle-source.ts'

/** Verifies the trust bundle, gets the first certificate, and stores it. */
export async function joinAndSave(
  { token, trustBundle: source, join }: JoiningIdentityOptions,
  file: IdentityFile,
  clock: Clock,
): Promise<Credentials> {
  if (source === undefined || join === undefined)
    throw new TypeError('openIdentity: this machine has not joined yet; give trustBundle and join')
  using deadline = createDeadline(undefined, REQUEST_TIMEOUT_MS, clock)
  const { signal } = deadline
  const trustBundle = await obtainTrustBundle(source, token, signal)
  await verifyTrustBundleRoots(parseTrustBundle(trustBundle), { verifier: systemVerifier, now: clock.now() })
  // The request is stored before it is sent. If the answer is lost, the next attempt sends the same request, and the
  // server can repeat its answer without another use of the token.
  const key = file.pendingKey ?? (await createPendingKey())
  await file.savePendingKey(key)
  const agent = new Agent(anonymousContextOptions(trustBundle, 'swarm-manager', {}, ['http/1.1']))
  try {
    const request = { name: 'join', send: join, trustBundle, agent, signal, now: () => clock.now() } as const
    const credentials = await requestCredentials(key, request)
    await file.saveCredentials(credentials)
    return credentials
  } finally {
    agent.destroy()
  }
}

/** Returns false for a malformed token. A machine that has joined needs no token, so it may pass a placeholder. */
function isTokenOfAnotherCa(token: string | Uint8Array, trustBundle: string): boolean {
  try {
    return !hasDigest(trustBundle, digestIn(token))
  } catch {
    return false
  }
}

/** Throws if the options name another CA than the one that the machine has joined. */
export function checkSameCa(
  { token, trustBundle: source }: JoiningIdentityOptions,
  { trustBundle }: Credentials,
): void {
  const isOtherBundle = isBundleGiven(source) && readPem('root certificate', source, 'trustBundle') !== trustBundle
  if (isOtherBundle || (token !== undefined && isTokenOfAnotherCa(token, trustBundle))) throw identityOfAnotherCa()
}

export const identityOfAnotherCa = (): IdentityError =>
  new IdentityError(
    'IDENTITY_OF_ANOTHER_CA',
    'the directory holds an identity of another CA; remove it to join this CA',
  )
