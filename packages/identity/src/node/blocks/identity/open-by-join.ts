import { setTimeout as pause } from 'node:timers/promises'
import { asError, errorCodeOf } from '@leastwise/base'
import { type Block, emitWarning } from '@leastwise/base/node'
import { IdentityError } from '../../../errors.ts'
import type { Credentials } from '../credentials.ts'
import { isRefusal } from '../protocol/send-message.ts'
import { isOutage } from '../protocol/server-list.ts'
import { openReceivedEvictions } from './identity-evictions.ts'
import { type IdentityFile, isStoreShared } from './identity-file.ts'
import type { JoiningIdentityOptions, OpenIdentity } from './identity-types.ts'
import { identityOfAnotherCa, type Joining, joinAndSave, saveJoined, unknownRootsIn } from './join.ts'
import { runIdentity, type ServerAtUrl } from './running-identity.ts'

/** What the option `url` puts in the place of the host's functions. */
export interface UrlRoutes extends Joining {
  readonly server: ServerAtUrl
  /** Returns the functions for one attempt to join, if `token` is a function. */
  readonly prepareJoin?: () => Promise<Joining>
}

type Options = Joining & Partial<UrlRoutes> & Pick<JoiningIdentityOptions, 'onRenewalFailed' | 'onRenewed'>

/** An expired machine with its own transport tries this often to connect, before it uses its token. */
const CONNECT_ATTEMPTS = 3
const CONNECT_PAUSE_MS = 500
const CONNECT_CODES = /^(?:ECONNREFUSED|EHOSTUNREACH|ENETUNREACH|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT)$/

/** Whether a request has reached no server. Any other one may have used a token, or may wait for an approval. */
function isUnsent(error: unknown, depth = 4): boolean {
  const { syscall, details, cause } = Object(error) as Readonly<Record<string, unknown>>
  if (CONNECT_CODES.test(errorCodeOf(error) ?? '') || syscall === 'connect') return true
  // gRPC has no code for it.
  if (typeof details === 'string' && details.startsWith('No connection established')) return true
  return depth > 0 && isUnsent(cause, depth - 1)
}

/** The token may have many uses, or may have been replaced on each machine. So it never undoes an eviction. */
export function warnIfEvicted({ isEvicted, nodeId }: OpenIdentity, block: Block, token: unknown): void {
  if (token !== undefined && isEvicted === true)
    emitWarning(
      `the node ${nodeId} is evicted, and a token does not replace it; to join again, remove ${storedIdentityIn(block)}`,
    )
}

export const storedIdentityIn = ({ store, place }: Block): string =>
  `${store === null ? 'the file identity.key' : 'the records "identity"'} in ${place}`

/** Opens the identity of a machine that joins. It begins again if another process on its store was faster. */
export const openByJoin = async (block: Block, file: IdentityFile, options: Options): Promise<OpenIdentity> =>
  await openStored(block, file, options).catch(async (error: unknown) => {
    // An expired identity reports the lost race as the cause of `IDENTITY_EXPIRED`.
    if (![error, asError(error).cause].some(isStoreShared) || (await file.takeOver?.()) !== true) throw error
    return await openByJoin(block, file, options)
  })

/** If the identity has expired and cannot return, a token lets it join again. */
async function openStored(block: Block, file: IdentityFile, options: Options): Promise<OpenIdentity> {
  const { clock } = block
  const run = async (first: Credentials, onOtherNode?: (issued: Credentials) => void): Promise<OpenIdentity> => {
    const evictions = await openReceivedEvictions(block, file, first)
    return await runIdentity(first, { ...options, block, file, evictions, onOtherNode })
  }
  const { credentials: stored, formerRoots } = file.record()
  const prepareJoin = async (): Promise<Joining> => ({ ...options, ...(await options.prepareJoin?.()) })
  if (stored === null) return await run(await joinAndSave(await prepareJoin(), file, clock))
  const hasToken = (options.token ?? options.prepareJoin) !== undefined
  const mayJoin = hasToken && options.join !== undefined && options.trustBundle !== undefined
  const hasOtherRoot = unknownRootsIn(options, stored, formerRoots) === 'all'
  // An expired machine may have missed a root rotation. The cluster id of its next certificate shows that.
  if (hasOtherRoot && !(mayJoin && clock.now() > stored.notAfter)) throw identityOfAnotherCa()

  /** A host with one route for certificates has taken the request for a join, and has spent the token on this. */
  let asOtherNode: Credentials | undefined
  // A new id loses the node's grants, so one server that is down must not cause it.
  const resume = async (attempts: number): Promise<OpenIdentity> =>
    await run(stored, (issued) => (asOtherNode = issued)).catch(async (error: unknown) => {
      if (attempts === 1 || errorCodeOf(error) !== 'IDENTITY_EXPIRED' || !isUnsent(error)) throw error
      await pause(CONNECT_PAUSE_MS)
      return await resume(attempts - 1)
    })
  const join = async (joining: Joining): Promise<Credentials> =>
    await joinAndSave(joining, file, clock, { evictions: (await openReceivedEvictions(block, file, stored)).held })
  const joinAgain = async (expiry: unknown, joining: Joining): Promise<Credentials> =>
    await (asOtherNode ? saveJoined(asOtherNode, file) : join(joining)).catch((cause: unknown) => {
      if (errorCodeOf(cause) === 'IDENTITY_OF_ANOTHER_CA') throw cause
      const message = `${asError(expiry).message} (this token has failed: ${asError(cause).message})`
      throw new IdentityError('IDENTITY_EXPIRED', message, { cause })
    })
  const hasUrl = options.server !== undefined
  return await resume(mayJoin && !hasUrl ? CONNECT_ATTEMPTS : 1).catch(async (error: unknown) => {
    if (!mayJoin || errorCodeOf(error) !== 'IDENTITY_EXPIRED') throw error
    // With `url`, neither an outage nor a man in the middle costs a machine its id.
    const { cause } = asError(error)
    if (options.prepareJoin !== undefined && isOutage(cause)) throw error
    // Only a fetched token can tell a man in the middle from a root rotation that the machine has missed.
    const joining = await prepareJoin()
    if (hasUrl && unknownRootsIn(joining, stored, formerRoots) === 'none' && !isRefusal(cause)) throw error
    const joined = await joinAgain(error, joining)
    emitWarning(`the certificate of ${stored.nodeId} had expired, so the machine has joined as ${joined.nodeId}`)
    return await run(joined)
  })
}
