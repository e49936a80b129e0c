import { linkSignals } from '../abortable.ts'

/** One of several sessions that follow each other. */
export interface Successor {
  /**
   * Lasts until it fails. When it has begun, and before it uses what the one before it uses as well, it waits for `takeOver`, which ends that one.
   * `formerEnd` resolves when the one before it has ended; it is null for the first one.
   */
  readonly last: (options: {
    readonly signal: AbortSignal
    readonly takeOver: () => Promise<void>
    readonly formerEnd: Promise<void> | null
  }) => Promise<void>
  /** Resolves when the next one is due. */
  readonly due: (signal: AbortSignal) => Promise<void>
}

interface Failure {
  readonly error: unknown
}

interface Running {
  /** Resolves when it has begun, or with why it has not. */
  readonly begun: Promise<Failure | null>
  readonly over: Promise<void>
  readonly failure: () => Failure | null
  readonly end: () => Promise<void>
}

function start({ last }: Successor, former: Running | null, parent: AbortSignal): Running {
  const scope = linkSignals(parent)
  let failure: Failure | null = null
  let tell: (refusal: Failure | null) => void = () => undefined
  const begun = new Promise<Failure | null>((resolve) => {
    tell = resolve
  })
  const takeOver = async (): Promise<void> => {
    await former?.end()
    tell(null)
  }
  const over = last({ signal: scope.signal, takeOver, formerEnd: former?.over ?? null })
    .catch((error: unknown) => {
      failure = { error }
    })
    .finally(() => {
      failure ??= { error: new Error('the session ended without a reason') }
      scope[Symbol.dispose]()
      tell(failure)
    })
  return {
    begun,
    over,
    failure: () => failure,
    end: async () => {
      scope.abort(new DOMException('the next session has begun', 'AbortError'))
      await over
    },
  }
}

/**
 * Keeps one session after another. Each goes on until the next one has begun, so that whoever has to wait in a line for the next one is not without one meanwhile.
 *
 * @param next - Prepares the next one, with what is so at that time.
 * @param pause - Waits after one that failed while the one before it goes on.
 * @throws what ended a session that had no successor yet.
 */
export async function inSuccession(
  signal: AbortSignal,
  next: () => Successor,
  pause: (error: unknown, signal: AbortSignal) => Promise<void>,
): Promise<never> {
  let current: Running | null = null
  /** Ends early with the session. */
  const during = async (session: Running, wait: (signal: AbortSignal) => Promise<void>): Promise<void> => {
    using waiting = linkSignals(signal)
    const waited = wait(waiting.signal)
    waited.catch(() => undefined)
    try {
      await Promise.race([session.over, waited])
    } finally {
      waiting.abort(new DOMException('the session is over', 'AbortError'))
    }
  }
  try {
    for (;;) {
      const successor = next()
      const running = start(successor, current, signal)
      const refusal = await running.begun
      if (refusal === null) {
        current = running
        await during(running, successor.due)
        const failure = running.failure()
        if (failure !== null) throw failure.error
      } else {
        const { error } = refusal
        if (current?.failure() !== null) throw error
        await during(current, async (waiting) => {
          await pause(error, waiting)
        })
      }
    }
  } finally {
    await current?.end()
  }
}
