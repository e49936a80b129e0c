import { awaitUnlessAborted, type Clock, checkNoSurplusArgument, copyArgument } from '@leastwise/base'
import {
  asError,
  ClusterError,
  callListener,
  createSharedAbortController,
  errorCodeOf,
  type PeerRefusedEvent,
  validateOptions,
} from '@leastwise/contract'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import { createGetterDefiner } from '../shared-getter.ts'
import { toPublicPeer } from '../tls/service-connections.ts'
import { answerUnavailable } from './answer-unavailable.ts'
import { type IncomingRequest, toIncomingRequest } from './incoming-request.ts'
import type { LastUseRecord } from './last-use-file.ts'
import {
  createFreshnessGuard,
  type DatedProof,
  type FreshnessGuard,
  hasWaitedForStart,
  isUploadProof,
  MAX_UPLOAD_AGE_MS,
} from './proof-freshness.ts'
import type { PeerOfOptions, RequestPeer, RequestVerifier } from './proof-types.ts'
import { parseOrigins } from './proof-url.ts'
import { createVerifiedSignerCache, type ProofSignerAcceptanceRules } from './proven-signers.ts'
import { PROOF_LIFETIME_MS } from './replay-guard.ts'
import { type AcceptedRequest, checkBody, checkFurtherCall, checkProofTarget } from './request-match.ts'
import { createTicketIssuer, formatToldTime, TIME_HEADER } from './time-tickets.ts'

/** A signer is told the time if its request has to wait this long for the time of its proof. */
const NOTABLE_WAIT_MS = 100

const VERIFY_REQUEST_OPTION_TYPES = {
  body: 'a string or bytes?',
  maxBodyBytes: 'a whole number?',
  maxUploadAgeMs: 'a whole number from 1 up?',
  onRefused: 'a function?',
  origin: 'a string or a list of strings?',
  setHeader: 'a function?',
  url: 'a string?',
} as const

export interface RequestVerifierOptions extends ProofSignerAcceptanceRules {
  /** The origins that a proof may name, as `parseOrigins` returns them. */
  readonly origins: readonly string[]
  /** The manager's clock. */
  readonly clock: Clock
  /**
   * Returns the time at which this verifier started, by the manager's clock. Rejects if the manager's time is not
   * known.
   */
  readonly startedAt: () => Promise<number>
  /** The record of earlier processes; missing for a verifier without a disk. */
  readonly lastUse?: LastUseRecord | undefined
  /** Returns false while `clock` is the local clock, and may be wrong. By default the time is known. */
  readonly isTimeKnown?: () => boolean
  /**
   * Reads the newest entries of the state log. The verifier calls this function before it refuses a node as unknown.
   */
  readonly catchUp?: () => Promise<void>
  readonly announce: (refused: PeerRefusedEvent) => void
}

/** A {@link RequestVerifier} with additional internal methods for the node or manager that owns the verifier. */
export interface InternalRequestVerifier extends RequestVerifier {
  /**
   * Checks the signers of accepted requests again. Call this function when the trusted roots, the members or the
   * evictions change.
   */
  readonly recheck: () => void
  /**
   * Applies the rules for signers to a node that has shown its chain in a TLS handshake, at the time `shownAt`.
   *
   * @throws the reason for a refusal.
   */
  readonly peerOfChain: (chain: readonly [Certificate, ...Certificate[]], shownAt: number) => RequestPeer
  /** Returns a ticket by which a signer can date its proofs for this verifier. */
  readonly issueTimeTicket: () => string
  /** Aborts the signals of all peers, and accepts no further request. */
  readonly end: (reason: Error) => void
}

/**
 * The codes that say that this verifier cannot check a proof now. A caller must not be able to cause one of them,
 * because a thrown error ends a program that does not handle it.
 */
const UNAVAILABLE_CODES: ReadonlySet<string> = new Set([
  'EVICTIONS_STALE',
  'MANAGER_NOT_RUNNING',
  'NODE_CLOSED',
  'NODE_EVICTED',
  'PROOF_CHECK_UNAVAILABLE',
  'PROOF_TIME_UNKNOWN',
])

/** Express, Fastify and Koa answer with the status in an error's `statusCode`. */
const checkUnavailableError = (cause: unknown): ClusterError =>
  Object.assign(
    errorCodeOf(cause) === 'PROOF_CHECK_UNAVAILABLE'
      ? (cause as ClusterError)
      : new ClusterError('PROOF_CHECK_UNAVAILABLE', `the proof cannot be checked now: ${asError(cause).message}`, {
          cause,
        }),
    { statusCode: 503 },
  )

function validatePeerOfOptions(options: PeerOfOptions): PeerOfOptions {
  const { maxUploadAgeMs = MAX_UPLOAD_AGE_MS } = validateOptions('http.peerOf', options, VERIFY_REQUEST_OPTION_TYPES)
  if (maxUploadAgeMs > MAX_UPLOAD_AGE_MS)
    throw new TypeError(`http.peerOf: maxUploadAgeMs is too large; give at most ${MAX_UPLOAD_AGE_MS}`)
  return options
}

/** The result runs a check of a proof's time. If it fails for a proof that may be unused, the signer is told the time. */
const createTimeTeller =
  (freshness: FreshnessGuard) =>
  <Result>(proof: DatedProof, tell: (isRefusal: boolean) => void, check: (proof: DatedProof) => Result): Result => {
    try {
      return check(proof)
    } catch (error) {
      if (!freshness.wasUsed(proof)) tell(true)
      throw error
    }
  }

/** Runs a check of a signer, and ignores each refusal but that of an evicted node. */
function refuseIfEvicted(check: () => void): void {
  try {
    check()
  } catch (error) {
    if (errorCodeOf(error) === 'PEER_EVICTED') throw error
  }
}

function readPeerOfArguments(options: PeerOfOptions | undefined, surplus: readonly unknown[]): PeerOfOptions {
  checkNoSurplusArgument('http.peerOf', surplus)
  return options === undefined ? {} : validatePeerOfOptions(copyArgument(options))
}

export function createRequestVerifier(options: RequestVerifierOptions): InternalRequestVerifier {
  const { clock, catchUp, lastUse, announce } = options
  const over = createSharedAbortController()
  const judge: ProofSignerAcceptanceRules['judge'] = (signer, madeAt) => {
    options.judge(signer, madeAt)
    over.signal.throwIfAborted()
  }
  const signers = createVerifiedSignerCache({ ...options, judge }, clock)
  const freshness = createFreshnessGuard(clock, options.isTimeKnown ?? (() => true))
  /** What is known about each request object, so that a second call does not count as a replay. */
  const seen = new WeakMap<object, KnownRequestDetails>()

  const tickets = createTicketIssuer(clock)
  const tellingTime = createTimeTeller(freshness)

  const accept = async (
    request: IncomingRequest,
    found: KnownRequestDetails,
    origins: readonly string[],
    {
      url = request.pathAndQuery,
      maxUploadAgeMs = MAX_UPLOAD_AGE_MS,
      setHeader = request.setResponseHeader,
    }: PeerOfOptions,
  ): Promise<AcceptedRequest> => {
    if (request.proof === null)
      throw new ClusterError('PROOF_MISSING', 'the request has no proof; send it with http.fetch or http.headers')
    // The signature and the target are checked even if the manager's time is unknown. So a caller without a valid
    // proof gets a refusal, and not an error.
    const starting = options.startedAt()
    const knownStart = await starting.catch(() => null)
    const { signer, claims } = signers.verify(request.proof)
    found.peer = signer.peer
    checkProofTarget(claims, { method: request.method, pathAndQuery: url }, origins)
    const madeAt = Math.round(claims.iat * 1000)
    const isUpload = isUploadProof(claims)
    const maxAgeMs = isUpload ? maxUploadAgeMs : PROOF_LIFETIME_MS
    const started = knownStart ?? (await starting)
    const proof: DatedProof = {
      nodeId: signer.peer.nodeId,
      id: claims.jti,
      madeAt,
      isUpload,
      maxAgeMs,
      startedAt: lastUse?.firstUnused(started, clock.now()) ?? started,
      dateByTicket: () => tickets.date(claims.tks),
    }
    const tell = (isRefusal: boolean): void =>
      setHeader?.(TIME_HEADER, formatToldTime({ isRefusal, saidAt: clock.now(), ticket: tickets.issue() }))
    found.hasWaited = hasWaitedForStart(proof, clock.now())
    if (found.hasWaited) refuseIfEvicted(() => judge(signer, null))
    const datedAt = tellingTime(proof, tell, freshness.checkTime)
    try {
      judge(signer, datedAt)
    } catch (error) {
      // For an unknown node, the state log is read and the check is repeated. The node may have just joined or renewed
      // its certificate through another manager.
      if (catchUp === undefined || errorCodeOf(error) !== 'PEER_UNKNOWN') throw error
      await awaitUnlessAborted(catchUp(), over.signal).catch((cause: unknown) => {
        throw checkUnavailableError(cause)
      })
      judge(signer, tellingTime(proof, tell, freshness.checkTime))
    }
    tellingTime(proof, tell, freshness.take)
    if (madeAt - clock.now() > NOTABLE_WAIT_MS) tell(false)
    // Waits until the proof's timestamp has passed. Every accepted proof is then older than the next start of this
    // verifier, so it cannot be replayed after a restart.
    while (clock.now() < madeAt) {
      freshness.checkTime(proof)
      await clock.sleep(madeAt - clock.now(), { signal: over.signal })
    }
    lastUse?.note(clock.now())
    const uploadAgeMs = isUpload ? Math.min(clock.now() - datedAt, maxAgeMs) : 0
    return { signer, claims, origins, url, uploadAgeMs }
  }

  const peerOf: RequestVerifier['peerOf'] = async (given, passed, ...surplus: readonly unknown[]) => {
    const settings = readPeerOfArguments(passed, surplus)
    const { onRefused, origin } = settings
    const origins = origin === undefined ? options.origins : parseOrigins('http.peerOf', origin)
    const request = toIncomingRequest(given)
    if (origins.length === 0)
      throw new TypeError("http.peerOf needs the option origin, such as 'https://app.example', or url of a manager")
    const found = seen.get(given) ?? { peer: null, isAnnounced: false, hasWaited: false, accepting: null }
    seen.set(given, found)
    try {
      // A failure is not kept, because a later call may have other options.
      found.accepting ??= accept(request, found, origins, settings).catch((error: unknown) => {
        found.accepting = null
        throw error
      })
      const accepted = await found.accepting
      checkFurtherCall(accepted, request, origins, settings)
      await checkBody(accepted, request, settings)
      const { signer } = accepted
      // The signer is checked again, because the node may have been evicted while the request body was being received.
      judge(signer, null)
      if (signer.roots !== options.roots.present()) options.identify(signer.chain, options.roots.present())
      return createRequestPeer(signer.peer, () => signers.signalOf(signer))
    } catch (error) {
      const [peer, code, { address }] = [toPublicPeer(found.peer), errorCodeOf(error) ?? 'INTERNAL', request]
      // A request without a proof emits no event, because the application may still accept an older authentication
      // method for such requests.
      if (request.proof !== null && !found.isAnnounced)
        announce({ event: 'peer-refused', code, from: address, ...peer })
      found.isAnnounced = true
      if (UNAVAILABLE_CODES.has(code) && !answerUnavailable(given))
        throw Object.assign(checkUnavailableError(error), { peer })
      // A caller can cause this case, so it never throws.
      if (found.hasWaited && code === 'PROOF_EXPIRED') answerUnavailable(given)
      if (onRefused !== undefined) callListener(onRefused, { peer, address, code, reason: asError(error).message })
      return null
    }
  }

  return {
    peerOf,
    peerOfChain: (chain, shownAt) => {
      const signer = signers.verifyChain(chain)
      judge(signer, shownAt)
      return createRequestPeer(signer.peer, () => signers.signalOf(signer))
    },
    issueTimeTicket: tickets.issue,
    recheck: signers.recheck,
    end: (reason) => {
      over.abort(reason)
      signers.recheck()
    },
  }
}

/** The facts that are known about a request, even if it was refused. */
interface KnownRequestDetails {
  peer: PeerIdentity | null
  isAnnounced: boolean
  /** Whether the request may have waited for the start of the verifier. */
  hasWaited: boolean
  accepting: Promise<AcceptedRequest> | null
}

const defineSignal = createGetterDefiner('signal')

/**
 * Creates the peer object of a request. Its abort signal is created at the first access, because most requests do not
 * use the signal.
 */
function createRequestPeer({ nodeId, role, zone }: PeerIdentity, signalOf: () => AbortSignal): RequestPeer {
  let signal: AbortSignal | null = null
  const peer = zone === undefined ? { nodeId, role } : { nodeId, role, zone }
  return defineSignal(peer, () => (signal ??= signalOf()), true)
}
