// Starts a machine that does not have the CA. A new machine joins, and any other resumes its stored identity.
// An expired machine first tries to return with its id. It uses its token only after that has failed, because a join
// gives it a new id, which has none of its grants of secrets.
//
// To return means to renew an expired certificate, by proving the last key. The route says how this machine asks for
// certificates: at a URL, or through the application's functions.

import { setTimeout as pause } from 'node:timers/promises'
import { asError, errorCodeOf } from '@leastwise/base'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { Credentials } from '@leastwise/protocol/credentials.ts'
import type { Block } from '@leastwise/storage/block/open-block.ts'
import { openReceivedEvictions } from '../identity/evictions/identity-evictions.ts'
import type { OpenIdentity } from '../identity/identity-types.ts'
import { identityOfAnotherCa, type Joining, joinAndSave, saveJoined, unknownRootsIn } from '../identity/joining/join.ts'
import { type IdentityFile, isOtherWriterError } from '../identity/stored/identity-file.ts'
import { isRefusal } from '../requesting/send-message.ts'
import { isOutage } from '../requesting/server-list.ts'
import type { JoinRoute } from './join-route.ts'
import type { RenewalListeners } from './renewal-listeners.ts'
import { runIdentity } from './running-identity.ts'
import type { Upstream } from './upstream.ts'

interface Machine {
  readonly block: Block
  readonly file: IdentityFile
  readonly route: JoinRoute
  readonly upstream: Upstream
  readonly listeners: RenewalListeners
}

interface StoredIdentity {
  readonly credentials: Credentials
  readonly formerRoots: readonly string[]
}

/** One attempt to open the machine's identity. */
interface Start extends Machine {
  /**
   * The certificate for a new id, if the server has answered a return with one. An application with one handler for
   * joins and renewals may do so, and has then spent the token. So `joinAgain` uses this certificate, and sends no
   * second join.
   */
  credentialsOfNewId?: Credentials
}

/** An expired machine with its own transport tries this often to connect, before it uses its token. */
const CONNECT_ATTEMPTS = 3
const CONNECT_PAUSE_MS = 500
const CONNECT_CODES = /^(?:ECONNREFUSED|EHOSTUNREACH|ENETUNREACH|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT)$/

/**
 * Whether an error, or one of its causes, shows that the request has reached no server. Only such a request is
 * repeated: any other may have used a token, or may wait for an approval.
 */
function isUnsent(error: unknown, depth = 4): boolean {
  const { syscall, details, cause } = Object(error) as Readonly<Record<string, unknown>>
  if (CONNECT_CODES.test(errorCodeOf(error) ?? '') || syscall === 'connect') return true
  // gRPC has no code for it.
  if (typeof details === 'string' && details.startsWith('No connection established')) return true
  return depth > 0 && isUnsent(cause, depth - 1)
}

/**
 * Warns an evicted machine that its token does not let it join again. The token may have many uses, or may have been
 * replaced on each machine, so an automatic join would undo the eviction.
 */
export function warnIfEvicted({ isEvicted, nodeId }: OpenIdentity, block: Block, token: unknown): void {
  if (token !== undefined && isEvicted === true)
    emitWarning(
      `the node ${nodeId} is evicted, and a token does not replace it; to join again, remove ${storedIdentityIn(block)}`,
      { code: 'LEASTWISE_NODE_EVICTED' },
    )
}

export const storedIdentityIn = ({ store, place }: Block): string =>
  `${store === null ? 'the file identity.key' : 'the records "identity"'} in ${place}`

/** @param onOtherNode - Gets a certificate that a renewal or a return has brought for another node id. */
async function runWith(
  { block, file, route, upstream, listeners }: Machine,
  credentials: Credentials,
  onOtherNode?: (issued: Credentials) => void,
): Promise<OpenIdentity> {
  const { renew, connect } = route
  const evictions = await openReceivedEvictions(block, file, credentials)
  const checkNotLost = evictions.namedLosses?.checkNotLost
  const parts = { block, file, evictions, upstream, listeners, renew, connect, onOtherNode, checkNotLost }
  return await runIdentity(credentials, parts)
}

/** Runs the stored identity. An expired one tries again, so that one server that is down does not cost it its id. */
async function resume(start: Start, storedCredentials: Credentials, attemptsLeft: number): Promise<OpenIdentity> {
  try {
    return await runWith(start, storedCredentials, (issued) => {
      start.credentialsOfNewId = issued
    })
  } catch (error) {
    if (attemptsLeft === 1 || errorCodeOf(error) !== 'IDENTITY_EXPIRED' || !isUnsent(error)) throw error
    await pause(CONNECT_PAUSE_MS)
    return await resume(start, storedCredentials, attemptsLeft - 1)
  }
}

/** Replaces an expired identity by a new node. The machine still refuses the servers that it knows as evicted. */
async function joinAgain(
  { block, file, credentialsOfNewId }: Start,
  joining: Joining,
  expiredCredentials: Credentials,
  expiryError: unknown,
): Promise<Credentials> {
  try {
    if (credentialsOfNewId !== undefined) return await saveJoined(credentialsOfNewId, file)
    const { held: evictions } = await openReceivedEvictions(block, file, expiredCredentials)
    return await joinAndSave(joining, file, block.clock, { evictions })
  } catch (cause) {
    if (errorCodeOf(cause) === 'IDENTITY_OF_ANOTHER_CA') throw cause
    const message = `${asError(expiryError).message} (this token has failed: ${asError(cause).message})`
    throw new IdentityError('IDENTITY_EXPIRED', message, { cause })
  }
}

/** Lets a machine that could not return with its id join as a new node. It throws `expiryError` if it has to wait. */
async function replaceExpired(
  start: Start,
  { credentials, formerRoots }: StoredIdentity,
  expiryError: unknown,
): Promise<OpenIdentity> {
  const { route } = start
  const { cause } = asError(expiryError)
  // `prepareJoin` may fetch a token from the application. During an outage, no server could redeem that token.
  if (route.fetchesToken && isOutage(cause)) throw expiryError
  const joining = await route.prepareJoin()
  // An outage or a man in the middle should not cost a machine its id. So it gives up the id only in three cases:
  // - It uses the application's transport, whose errors cannot prove a refusal.
  // - The token or the options name a root that the machine does not know, so it may have missed a root rotation. The
  //   failed handshake alone would not tell a rotation from a man in the middle.
  // - A verified manager has refused the return.
  const hasMissedRotation = unknownRootsIn(joining, credentials, formerRoots) !== 'none'
  const mayGiveUpId = route.transport === 'host' || hasMissedRotation || isRefusal(cause)
  if (!mayGiveUpId) throw expiryError

  const newCredentials = await joinAgain(start, joining, credentials, expiryError)
  emitWarning(
    `the certificate of ${credentials.nodeId} had expired, so the machine has joined as ${newCredentials.nodeId}`,
    { code: 'LEASTWISE_JOINED_AGAIN' },
  )
  return await runWith(start, newCredentials)
}

/** Resumes the stored identity. If that has expired and cannot return, the machine may join as a new node. */
async function openStored(machine: Machine, stored: StoredIdentity): Promise<OpenIdentity> {
  const { block, route } = machine
  const { credentials, formerRoots } = stored
  // `route.given` has the token and the roots from the options. Roots that are all unknown suggest another CA.
  const hasOtherRoot = unknownRootsIn(route.given, credentials, formerRoots) === 'all'
  // Only an expired machine that can join again goes on with such options, because it may have missed a root rotation.
  // The cluster id in its next certificate then shows whether the CA is the same.
  if (hasOtherRoot && !(route.canJoinAgain && block.clock.now() > credentials.notAfter)) throw identityOfAnotherCa()

  const start: Start = { ...machine }
  // With `url`, one attempt is enough here, because `open-at-url.ts` repeats the whole opening during an outage.
  const connectAttempts = route.canJoinAgain && route.transport === 'host' ? CONNECT_ATTEMPTS : 1
  try {
    return await resume(start, credentials, connectAttempts)
  } catch (error) {
    const mayReplace = route.canJoinAgain && errorCodeOf(error) === 'IDENTITY_EXPIRED'
    if (!mayReplace) throw error
    return await replaceExpired(start, stored, error)
  }
}

async function openNew(machine: Machine): Promise<OpenIdentity> {
  const { block, file, route } = machine
  const joining = await route.prepareJoin()
  const firstCredentials = await joinAndSave(joining, file, block.clock)
  return await runWith(machine, firstCredentials)
}

/** Opens the identity of a machine that joins. It begins again if another process on its store was faster. */
export async function openByJoin(machine: Machine): Promise<OpenIdentity> {
  const { file } = machine
  try {
    const { credentials, formerRoots } = file.record()
    return credentials === null ? await openNew(machine) : await openStored(machine, { credentials, formerRoots })
  } catch (error) {
    // An expired identity reports the lost race as the cause of `IDENTITY_EXPIRED`.
    const hasLostRace = isOtherWriterError(error) || isOtherWriterError(asError(error).cause)
    if (!hasLostRace || (await file.takeOver?.()) !== true) throw error
    return await openByJoin(machine)
  }
}
