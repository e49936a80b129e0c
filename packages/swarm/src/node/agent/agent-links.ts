import { Code, ConnectError } from '@connectrpc/connect'
import { within } from '../../abortable.ts'
import type { NodeCredentials } from '../../agent/events.ts'
import { drawUpTo } from '../../agent/spread.ts'
import type { Clock, RandomSource } from '../../ports.ts'
import { CALL_TIMEOUT_MS, type ManagerLink } from './manager-link.ts'

/** The connections of one session to one manager. */
export interface SessionLinks extends Disposable {
  /** Carries the streams; keeps the identity that the session began with. */
  readonly streams: ManagerLink
  /** Carries the short calls, always under the newest identity. */
  readonly calls: () => ManagerLink
}

/** Options of {@link openSessionLinks}. */
export interface SessionLinksOptions {
  readonly address: string
  readonly current: () => NodeCredentials
  /** The connection of these credentials, to one manager. */
  readonly linkTo: (address: string, credentials: NodeCredentials) => ManagerLink
  /** Called when the certificate that the manager has shown expires soon. The connection ends with that certificate. */
  readonly onExpiring: () => void
  readonly clock: Clock
  readonly random: RandomSource
}

/** A session moves at least this long before the manager's certificate expires, and up to twice as long, in milliseconds. */
const NOTICE_MS = 300_000

/** A manager refuses so, before it does anything, when the certificate of the caller no longer counts. */
const isRefusedCaller = (error: unknown): boolean =>
  error instanceof ConnectError && (error.code === Code.PermissionDenied || error.code === Code.Unauthenticated)

/**
 * A certificate stops counting when its node connects with the next one, and a call may be on its way then. The calls
 * whose failure would end the session are repeated on the newer connection.
 *
 * @param newer - Gives that connection; null when the node has no newer certificate.
 */
function repeatingOn(link: ManagerLink, newer: () => Promise<ManagerLink | null>): ManagerLink {
  const instead = async (error: unknown, signal: AbortSignal | undefined): Promise<ManagerLink['dispatcher']> => {
    const next = isRefusedCaller(error) ? await within(newer(), signal ?? new AbortController().signal) : null
    if (next === null) throw error
    return next.dispatcher
  }
  const { dispatcher } = link
  return {
    ...link,
    dispatcher: {
      ...dispatcher,
      heartbeat: async (request, options) =>
        await dispatcher
          .heartbeat(request, options)
          .catch(async (error: unknown) => await (await instead(error, options?.signal)).heartbeat(request, options)),
      updateTaskStatus: async (request, options) =>
        await dispatcher
          .updateTaskStatus(request, options)
          .catch(
            async (error: unknown) => await (await instead(error, options?.signal)).updateTaskStatus(request, options),
          ),
      async *assignments(request, options) {
        let hasBegun = false
        try {
          for await (const message of dispatcher.assignments(request, options)) {
            hasBegun = true
            yield message
          }
        } catch (error) {
          if (hasBegun) throw error
          yield* (await instead(error, options?.signal)).assignments(request, options)
        }
      },
    },
  }
}

/** Prepares the connections of a session; a second one is opened only after a renewal. */
export function openSessionLinks(options: SessionLinksOptions): SessionLinks {
  const { address, current, linkTo, onExpiring, clock, random } = options
  const began = current()
  const beganAt = clock.now()
  const over = new AbortController()
  const open = (credentials: NodeCredentials): ManagerLink => {
    const link: ManagerLink = repeatingOn(linkTo(address, credentials), async () => {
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
  /** Whose connection carries the calls, or will. */
  let { certificateChain } = began
  /** A call may be under way on it, which would end the session if it failed. */
  const retire = (link: ManagerLink): void => {
    const close = (): void => {
      link[Symbol.dispose]()
    }
    clock.sleep(CALL_TIMEOUT_MS, { signal: over.signal }).then(close, close)
  }
  const change = async (next: ManagerLink, chain: string): Promise<void> => {
    opening = next
    // The manager may let it wait for longer than a call may take.
    const isOpen = await Promise.resolve(next.open?.()).then(
      () => true,
      () => false,
    )
    if (opening === next) opening = null
    if (isOpen && chain === certificateChain && !over.signal.aborted) {
      if (calls !== streams) retire(calls)
      calls = next
      return
    }
    next[Symbol.dispose]()
    // The next call tries again.
    if (chain === certificateChain) certificateChain = ''
  }
  const followRenewal = (): void => {
    const newest = current()
    if (newest.certificateChain === certificateChain || over.signal.aborted) return
    ;({ certificateChain } = newest)
    changing = change(open(newest), certificateChain)
  }

  let noticeMs: number | null = null
  /** Called with each heartbeat, so that a clock which jumps is noticed without a timer. */
  const lookAtExpiry = (): void => {
    const notAfter = streams.managerNotAfter?.() ?? Infinity
    const leftMs = notAfter - clock.now()
    if (leftMs > 2 * NOTICE_MS) return
    // A young connection gets half of its time, since the manager may show the same certificate again.
    noticeMs ??= Math.min(NOTICE_MS + drawUpTo(NOTICE_MS, random), (notAfter - beganAt) / 2)
    if (leftMs <= noticeMs && noticeMs > CALL_TIMEOUT_MS) onExpiring()
  }
  return {
    streams,
    calls: () => {
      followRenewal()
      lookAtExpiry()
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
