import { type Clock, createDeadline, createNotifier } from '@leastwise/base'
import { asError } from '@leastwise/contract'
import { readRetryAfterMs, sourceFailedError } from '../../sources/source-failed.ts'

/** One request to a source. */
export interface SourceRequest<Answer> {
  readonly send: (signal: AbortSignal) => Promise<Answer>
  /** Receives an answer that arrives after the timeout. */
  readonly discard?: (answer: Answer) => void
}

/** Decides when the requests to one source are sent. */
export interface RequestScheduler {
  /**
   * Queues a request, and retries it if the source is busy for a short time.
   *
   * @param key - Identifies the requested item. Requests are ordered by the last answer for their key, the oldest
   * first. So a key whose request has just failed is sent last. Pass null if a caller is waiting for the answer. A
   * request with null is sent before all others.
   */
  readonly inTurn: <Answer>(key: string | null, request: SourceRequest<Answer>) => Promise<Answer>
  /** Sends a request once, bypassing the queue. */
  readonly atOnce: <Answer>(request: SourceRequest<Answer>) => Promise<Answer>
  /** The remaining pause that the source has asked for; 0 or less if there is none. */
  readonly pauseMs: () => number
}

// Limit: answer of a source of secrets. Beyond it: `SOURCE_FAILED`.
const ANSWER_TIMEOUT_MS = 10_000
/** How long a request waits for a busy source before it fails. */
const BUSY_SOURCE_TIMEOUT_MS = 10_000
// Limit: pause that a source asks for by `Retry-After`. Beyond it: the source is asked again.
const LONGEST_PAUSE_MS = 3_600_000
/**
 * The pauses for a busy source that does not say how long to wait. The last pause is shorter than
 * `BUSY_SOURCE_TIMEOUT_MS`.
 */
const DEFAULT_BUSY_PAUSES_MS = [1_000, 2_000, 4_000] as const
/**
 * A request that takes longer than this no longer counts against the concurrency limit. So hanging requests do not
 * block the others.
 */
const CONCURRENCY_SLOT_TIMEOUT_MS = 1_000
/**
 * The first queued request runs alone for up to this time. So a busy source gets only one request, and not many at
 * once.
 */
const FIRST_REQUEST_RUNS_ALONE_MS = 200
const MAX_TRACKED_REQUEST_KEYS = 100_000

interface QueuedRequest {
  readonly key: string | null
  /** Sends the request to the source. The request is then resolved, rejected, or put back into the queue. */
  readonly attempt: () => Promise<void>
  readonly reject: (error: Error) => void
  giveUpAt?: number
}

/**
 * Creates the scheduler for the requests to one secret source.
 *
 * @param width - The maximum number of concurrent requests.
 */
export function createRequestScheduler(width: number, clock: Clock, signal: AbortSignal): RequestScheduler {
  /** Requests without a key, in the order of their arrival. */
  let urgent: QueuedRequest[] = []
  /** The queued requests, sorted so that the next one is at the end. */
  let queue: QueuedRequest[] = []
  /** New requests that are not sorted into the queue yet. */
  let arrived: QueuedRequest[] = []
  let pause: { readonly from: number; readonly until: number; readonly error: Error } | null = null
  let busyCount = 0
  let running = 0
  let isPumping = false
  let answers = 0
  const answeredAs = new Map<string, number>()
  const placeFreed = createNotifier()

  // Returns the remaining pause. The pause ends if the clock was set back to before its start, because the pause would
  // otherwise get longer.
  const pauseMs = (): number => (pause === null || clock.now() < pause.from ? 0 : pause.until - clock.now())

  const heed = (error: Error): void => {
    const askedMs = readRetryAfterMs(error)
    if (askedMs === null) return
    // The count does not increase during a pause. So several "busy" answers to concurrent requests count as one.
    if (pauseMs() <= 0) busyCount += 1
    const ms =
      askedMs > 0
        ? Math.min(askedMs, LONGEST_PAUSE_MS)
        : (DEFAULT_BUSY_PAUSES_MS[busyCount - 1] ?? DEFAULT_BUSY_PAUSES_MS[2])
    if (ms > pauseMs()) pause = { from: clock.now(), until: clock.now() + ms, error }
  }

  const atOnce = async <Answer>({ send, discard }: SourceRequest<Answer>): Promise<Answer> => {
    signal.throwIfAborted()
    using deadline = createDeadline(signal, ANSWER_TIMEOUT_MS, clock)
    const over = new Promise<null>((resolve) => {
      deadline.signal.addEventListener('abort', () => {
        resolve(null)
      })
    })
    const sent = send(deadline.signal).then((answer) => ({ answer }))
    // The wait ends at the timeout even if the source ignores its abort signal.
    const first = await Promise.race([over, sent]).catch((error: unknown) => {
      heed(asError(error))
      throw error
    })
    if (first !== null) return first.answer
    sent.then(({ answer }) => discard?.(answer)).catch(() => undefined)
    signal.throwIfAborted()
    throw sourceFailedError(
      `the source gave no answer within ${ANSWER_TIMEOUT_MS / 1000} seconds; check that it runs and can be reached`,
    )
  }

  /** Fails the request if the source's pause is longer than the time that the request may wait. */
  const canWait = (turn: QueuedRequest): boolean => {
    if (pause === null || pauseMs() <= 0) return true
    turn.giveUpAt ??= clock.now() + BUSY_SOURCE_TIMEOUT_MS
    if (pause.until <= turn.giveUpAt) return true
    turn.reject(pause.error)
    return false
  }

  const rankOf = ({ key }: QueuedRequest): number => answeredAs.get(key ?? '') ?? 0

  const waiting = (): number => urgent.length + queue.length + arrived.length

  const nextTurn = (): QueuedRequest | undefined => {
    if (urgent.length > 0) return urgent.shift()
    if (queue.length === 0)
      queue = arrived
        .splice(0)
        .sort((a, b) => rankOf(a) - rankOf(b))
        .reverse()
    return queue.pop()
  }

  const occupyPlace = async (turn: QueuedRequest, ms: number): Promise<void> => {
    running += 1
    const done = new AbortController()
    await Promise.race([turn.attempt(), clock.sleep(ms, { signal: done.signal })])
    done.abort()
    running -= 1
    placeFreed.notify()
  }

  const pump = async (): Promise<void> => {
    // Waits a moment, so that all requests of one polling round are queued together.
    await Promise.resolve()
    for (let isFirst = running === 0; waiting() > 0;) {
      if (signal.aborted) {
        for (const turn of [urgent, queue, arrived].flatMap((turns) => turns.splice(0)))
          turn.reject(asError(signal.reason))
      } else if (pauseMs() > 0) {
        arrived = [...queue.splice(0).reverse(), ...arrived].filter(canWait)
        urgent = urgent.filter(canWait)
        if (waiting() > 0) await clock.sleep(pauseMs(), { signal }).catch(() => undefined)
        isFirst = true
      } else if (running >= width) await placeFreed.wait(signal)
      else {
        const turn = nextTurn()
        if (turn !== undefined && isFirst) await occupyPlace(turn, FIRST_REQUEST_RUNS_ALONE_MS)
        else if (turn !== undefined) void occupyPlace(turn, CONCURRENCY_SLOT_TIMEOUT_MS)
        isFirst = false
      }
    }
    isPumping = false
  }

  const enqueue = (turn: QueuedRequest): void => {
    if (!canWait(turn)) return
    if (turn.key === null) urgent.push(turn)
    else arrived.push(turn)
    if (isPumping) return
    isPumping = true
    void pump()
  }

  const inTurn = async <Answer>(key: string | null, request: SourceRequest<Answer>): Promise<Answer> =>
    await new Promise<Answer>((resolve, reject) => {
      const attempt = async (): Promise<void> => {
        try {
          resolve(await atOnce(request))
          busyCount = 0
        } catch (error) {
          turn.giveUpAt ??= clock.now() + BUSY_SOURCE_TIMEOUT_MS
          if (readRetryAfterMs(error) === null || clock.now() >= turn.giveUpAt) reject(asError(error))
          else enqueue(turn)
        }
        if (answeredAs.size >= MAX_TRACKED_REQUEST_KEYS) answeredAs.clear()
        answers += 1
        if (key !== null) answeredAs.set(key, answers)
      }
      const turn: QueuedRequest = { key, attempt, reject }
      enqueue(turn)
    })

  return { inTurn, atOnce, pauseMs }
}
