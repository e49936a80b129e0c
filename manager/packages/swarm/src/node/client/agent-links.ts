import { type CallOptions, Code, ConnectError } from '@connectrpc/connect'
import { awaitUnlessAborted } from '@leastwise/base'
import type { NodeCredentials } from '../../client/events.ts'
import { pickRandomDurationUpTo } from '../../client/heartbeat-pause.ts'
import type { Clock, RandomSource } from '../../ports.ts'
import { CALL_TIMEOUT_MS, type ManagerLink } from './manager-link.ts'

/** The connections of one session to one manager. */
export interface SessionLinks extends Disposable {
  /** The connection for streaming calls. It keeps the identity that the session started with. */
  readonly streams: ManagerLink
  /** Returns the connection for unary calls, which always uses the newest identity. */
  readonly calls: () => ManagerLink
}

/** Options of {@link openSessionLinks}. */
export interface SessionLinksOptions {
  readonly address: string
  readonly current: () => NodeCredentials
  /** Returns a connection to one manager that uses these credentials. */
  readonly linkTo: (address: string, credentials: NodeCredentials) => ManagerLink
  /** Called when the manager's certificate expires soon. The connection closes when that certificate expires. */
  readonly onExpiring: () => void
  readonly clock: Clock
  readonly random: RandomSource
}

/**
 * How long before the expiry of the manager's certificate a session moves to a new connection, in milliseconds. The
 * actual time is random, between this value and twice this value.
 */
const RECONNECT_BEFORE_EXPIRY_MS = 300_000

/**
 * Whether a manager has refused the caller's certificate. A manager returns `PermissionDenied` and `Unauthenticated`
 * before it does any work for the call.
 */
const isCallerRefusedError = (error: unknown): boolean =>
  error instanceof ConnectError && (error.code === Code.PermissionDenied || error.code === Code.Unauthenticated)

/**
 * Repeats a refused call on a newer connection, if the call's failure would end the session or cause an event. A manager
 * stops accepting a node's old certificate when the node connects with its new certificate. A call on the old
 * connection may still be in progress at that time.
 *
 * @param newer - Returns the newer connection, or null if the node has no newer certificate.
 */
function withRetryOnNewerLink(link: ManagerLink, newer: () => Promise<ManagerLink | null>): ManagerLink {
  const linkForRetry = async (error: unknown, options: CallOptions | undefined): Promise<ManagerLink> => {
    const next = isCallerRefusedError(error)
      ? await awaitUnlessAborted(newer(), options?.signal ?? new AbortController().signal)
      : null
    if (next === null) throw error
    return next
  }
  const unary = async <T>(options: CallOptions | undefined, call: (on: ManagerLink) => Promise<T>): Promise<T> =>
    await call(link).catch(async (error: unknown) => await call(await linkForRetry(error, options)))
  async function* stream<T>(options: CallOptions | undefined, call: (on: ManagerLink) => AsyncIterable<T>) {
    let hasBegun = false
    try {
      for await (const message of call(link)) {
        hasBegun = true
        yield message
      }
    } catch (error) {
      if (hasBegun) throw error
      yield* call(await linkForRetry(error, options))
    }
  }
  return {
    ...link,
    dispatcher: {
      ...link.dispatcher,
      heartbeat: async (request, options) =>
        await unary(options, async (on) => await on.dispatcher.heartbeat(request, options)),
      updateTaskStatus: async (request, options) =>
        await unary(options, async (on) => await on.dispatcher.updateTaskStatus(request, options)),
      assignments: (request, options) => stream(options, (on) => on.dispatcher.assignments(request, options)),
    },
    evictions: { follow: (request, options) => stream(options, (on) => on.evictions.follow(request, options)) },
  }
}

/** Prepares the connections of a session. A second connection is opened only after a renewal. */
export function openSessionLinks(options: SessionLinksOptions): SessionLinks {
  const { address, current, linkTo, onExpiring, clock, random } = options
  const began = current()
  const beganAt = clock.now()
  const over = new AbortController()
  const open = (credentials: NodeCredentials): ManagerLink => {
    const link: ManagerLink = withRetryOnNewerLink(linkTo(address, credentials), async () => {
      followRenewal()
      await changing
      return calls === link ? null : calls
    })
    return link
  }
  const streams = open(began)
  let calls = streams
  let opening: ManagerLink | null = null
  let changing = Promise.resolve()
  /** The node's certificate chain for the newest unary-call connection. That connection may not be open yet. */
  let { certificateChain } = began
  /**
   * Closes a connection after a delay. A call may still be in progress on the connection, and a failure of that call
   * would end the session.
   */
  const closeLater = (link: ManagerLink): void => {
    const close = (): void => {
      link[Symbol.dispose]()
    }
    clock.sleep(CALL_TIMEOUT_MS, { signal: over.signal }).then(close, close)
  }
  const switchLink = async (next: ManagerLink, chain: string): Promise<void> => {
    opening = next
    // The connection is opened before it is used for calls, because the manager may delay the handshake for longer than
    // the timeout of a call.
    const isOpen = await Promise.resolve(next.open?.()).then(
      () => true,
      () => false,
    )
    if (opening === next) opening = null
    if (isOpen && chain === certificateChain && !over.signal.aborted) {
      if (calls !== streams) closeLater(calls)
      calls = next
      return
    }
    next[Symbol.dispose]()
    // The connection could not be opened. Clearing `certificateChain` makes the next call try to open a connection
    // again.
    if (chain === certificateChain) certificateChain = ''
  }
  const followRenewal = (): void => {
    const newest = current()
    if (newest.certificateChain === certificateChain || over.signal.aborted) return
    ;({ certificateChain } = newest)
    changing = switchLink(open(newest), certificateChain)
  }

  let noticeMs: number | null = null
  /**
   * Calls `onExpiring` if the manager's certificate expires soon. This check runs with each heartbeat, so that a clock
   * jump is noticed without a timer.
   */
  const checkExpiry = (): void => {
    const notAfter = streams.managerNotAfter?.() ?? Infinity
    const leftMs = notAfter - clock.now()
    if (leftMs > 2 * RECONNECT_BEFORE_EXPIRY_MS) return
    // The connection is kept for at least half of the time from its start to the certificate's expiry. Moving at once
    // could repeat endlessly, because the manager may present the same certificate again.
    noticeMs ??= Math.min(
      RECONNECT_BEFORE_EXPIRY_MS + pickRandomDurationUpTo(RECONNECT_BEFORE_EXPIRY_MS, random),
      (notAfter - beganAt) / 2,
    )
    if (leftMs <= noticeMs && noticeMs > CALL_TIMEOUT_MS) onExpiring()
  }
  return {
    streams,
    calls: () => {
      followRenewal()
      checkExpiry()
      return calls
    },
    [Symbol.dispose]: () => {
      over.abort(new DOMException('session is over', 'AbortError'))
      streams[Symbol.dispose]()
      if (calls !== streams) calls[Symbol.dispose]()
      opening?.[Symbol.dispose]()
    },
  }
}
