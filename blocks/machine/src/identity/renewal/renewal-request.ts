// Asks the server for the next certificate of a machine, and stores it. The machine accepts only a certificate for its
// own id and cluster. It proves itself in one of two ways:
//
// - By its certificate, which it shows through TLS. That is the usual way.
// - By key links, which are the signatures by which each former key of the node has named the next. That is the way of
//   an expired node, and of a node whose certificate the CA has lost in a restore.

import { asError, errorCodeOf, saysEvicted } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { PendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import {
  type CertificateRequest,
  type Credentials,
  createRequestDeadline,
  requestCredentials,
} from '@leastwise/protocol/credentials.ts'
import type { ReturnClaim } from '@leastwise/protocol/return-request.ts'
import type { Block } from '@leastwise/storage/block/open-block.ts'
import type { IdentityEvictions } from '../evictions/identity-evictions.ts'
import type { JoiningIdentityOptions } from '../identity-types.ts'
import type { IdentityTls } from '../tls/identity-tls.ts'
import { type withClients, withoutCertificate } from '../tls/request-clients.ts'
import { type ChooseKey, chooseCertificate, type RenewalKeyParts } from './renewal-key.ts'
import { requestReturn } from './return-attempt.ts'

/** The parts of an open identity that a request uses. */
export interface RequestParts extends RenewalKeyParts {
  readonly evictions: IdentityEvictions
  readonly tls: IdentityTls
  readonly clock: Block['clock']
  readonly send: ReturnType<typeof withClients>
  /** The application's function behind `send`. */
  readonly renew: JoiningIdentityOptions['renew']
  readonly connect: JoiningIdentityOptions['connect']
  /** Gets a certificate that the server has issued for another node id. The renewal then fails. */
  readonly onOtherNode: ((issued: Credentials) => void) | undefined
}

export async function requestAndStore(parts: RequestParts, chooseKey: ChooseKey, stopped: AbortSignal): Promise<void> {
  const { credentials, clock } = parts
  // The answer is verified with the newest roots, because a rotation may be the reason for this renewal.
  await credentials.followRoots()
  // This switches to the previous certificate if the last one is not valid yet.
  chooseCertificate(parts, clock.now())
  const { key, keyLinks } = await chooseKey(clock.now())
  const { nodeId, clusterId, trustBundle, notAfter } = credentials.current()
  const at = clock.now()
  stopped.throwIfAborted()

  using deadline = createRequestDeadline(stopped, clock)
  const terms = { name: 'renew', trustBundle, signal: deadline.signal, now: () => clock.now() } as const
  const request = { key, clusterId, claim: { nodeId, at, keyLinks }, terms }
  const isExpired = at > notAfter
  const issued = await (isExpired ? requestByKeyLinks(parts, request) : requestByCertificate(parts, request))

  // The application's server may have treated the renewal as a join, and issued a new id. The renewal then fails, but a
  // machine that is just starting can go on with the new id.
  if (issued.nodeId !== nodeId) parts.onOtherNode?.(issued)
  if (issued.nodeId !== nodeId || issued.clusterId !== clusterId)
    throw new IdentityError(
      'ISSUED_SUBJECT_MISMATCH',
      'renew returned a certificate of another node; let your server answer with ca.renew, which keeps the node id',
    )
  await credentials.replace(issued, keyLinks)
}

interface RenewalRequest {
  /** The key of the next certificate. */
  readonly key: PendingKey
  readonly clusterId: Credentials['clusterId']
  /** What a request by key links says about the node. */
  readonly claim: ReturnClaim
  readonly terms: Omit<CertificateRequest, 'agent' | 'send'>
}

async function requestByCertificate(parts: RequestParts, request: RenewalRequest): Promise<Credentials> {
  const route = { send: parts.send, ...parts.tls.clientOptions() }
  try {
    return await requestCredentials(request.key, { ...request.terms, ...route })
  } catch (refusal) {
    if (saysUnrecorded(refusal)) return await requestAfterRestore(parts, request, refusal)
    throw refusal
  }
}

/** A restored CA lacks the node's certificate, but the key links lead back to one that it knows. */
async function requestAfterRestore(
  parts: RequestParts,
  request: RenewalRequest,
  firstRefusal: unknown,
): Promise<Credentials> {
  try {
    return await requestByKeyLinks(parts, request)
  } catch (secondRefusal) {
    throw explainsFailedReturn(secondRefusal) ? secondRefusal : firstRefusal
  }
}

async function requestByKeyLinks(parts: RequestParts, request: RenewalRequest): Promise<Credentials> {
  const { renew, connect, file, evictions } = parts
  const { key, clusterId, claim, terms } = request
  using route = withoutCertificate(renew, connect, terms.trustBundle, { clusterId, evictions: evictions.held })
  return await requestReturn(file, key, claim, { ...terms, ...route })
}

/** An application's own transport may pass the code of a refusal only in a message. */
const textOf = (error: unknown): string => `${errorCodeOf(error)} ${asError(error).message}`

/** Whether the CA lacks the node's certificate, as after a restore, and distrusts its root after a leak. */
export const saysUnrecorded = (error: unknown): boolean => textOf(error).includes('NODE_UNKNOWN')

/**
 * Whether the error of a return says more than the refusal before it. A server that does not call `ca.renew` only says
 * that the client certificate is missing, and that would hide the cause.
 */
const explainsFailedReturn = (error: unknown): boolean =>
  saysEvicted(error) || /RECOVERY_|MANAGER_UNREACHABLE/.test(textOf(error))
