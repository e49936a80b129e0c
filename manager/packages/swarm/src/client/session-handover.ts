import { joinSignals } from '@leastwise/base'

/** A session that is prepared to replace the previous session. */
export interface PreparedSession {
  /**
   * Runs the session until it fails. After the session has started, this function must await `takeOver`, which ends the
   * previous session. Only then may the new session use the resources that both sessions share. `formerEnd` resolves
   * when the previous session has ended, and is null for the first session.
   */
  readonly run: (options: {
    readonly signal: AbortSignal
    readonly takeOver: () => Promise<void>
    readonly formerEnd: Promise<void> | null
  }) => Promise<void>
  /** Resolves when this session must be replaced by a new session. */
  readonly due: (signal: AbortSignal) => Promise<void>
}

interface SessionFailure {
  readonly error: unknown
}

interface StartedSession {
  /** Resolves with null when the session has started, or with the failure that prevented the start. */
  readonly begun: Promise<SessionFailure | null>
  readonly over: Promise<void>
  readonly failure: () => SessionFailure | null
  readonly end: () => Promise<void>
}

function startSession({ run }: PreparedSession, current: StartedSession | null, parent: AbortSignal): StartedSession {
  let former = current
  const scope = joinSignals(parent)
  let failure: SessionFailure | null = null
  let reportStart: (refusal: SessionFailure | null) => void = () => undefined
  const begun = new Promise<SessionFailure | null>((resolve) => {
    reportStart = resolve
  })
  const takeOver = async (): Promise<void> => {
    await former?.end()
    // Otherwise each session would keep all earlier sessions in memory.
    former = null
    reportStart(null)
  }
  const over = run({ signal: scope.signal, takeOver, formerEnd: former?.over ?? null })
    .catch((error: unknown) => {
      failure = { error }
    })
    .finally(() => {
      failure ??= { error: new Error('the session ended without a reason') }
      scope[Symbol.dispose]()
      reportStart(failure)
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
 * Runs one session after another. Each session continues until the next has started, so a node keeps a session while it
 * waits in the manager's queue.
 *
 * @param next - Prepares the next session from the current state.
 * @param pause - Waits after a session has failed to start, while the previous one continues.
 * @throws the error that ended a session before its successor had started.
 */
export async function runSessionsWithHandover(
  signal: AbortSignal,
  next: () => PreparedSession,
  pause: (error: unknown, signal: AbortSignal) => Promise<void>,
): Promise<never> {
  let current: StartedSession | null = null
  /** Runs `wait`, and stops it early if the session ends. */
  const waitUnlessEnded = async (
    session: StartedSession,
    wait: (signal: AbortSignal) => Promise<void>,
  ): Promise<void> => {
    using waiting = joinSignals(signal)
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
      const running = startSession(successor, current, signal)
      const refusal = await running.begun
      if (refusal === null) {
        current = running
        await waitUnlessEnded(running, successor.due)
        const failure = running.failure()
        if (failure !== null) throw failure.error
      } else {
        const { error } = refusal
        if (current?.failure() !== null) throw error
        await waitUnlessEnded(current, async (waiting) => {
          await pause(error, waiting)
        })
      }
    }
  } finally {
    await current?.end()
  }
}
