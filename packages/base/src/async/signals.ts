/** An abort signal that aborts when one of its parent signals aborts. Disposing it detaches it from the parents. */
export interface JoinedSignal extends Disposable {
  readonly signal: AbortSignal
  /** Aborts the joined signal. The parent signals are not affected. */
  readonly abort: (reason?: unknown) => void
}

/** The callbacks of one signal, and the one listener that calls them. */
interface Followers {
  readonly all: Set<{ readonly run: () => void }>
  readonly listener: () => void
}

const followers = new WeakMap<AbortSignal, Followers>()

function follow(signal: AbortSignal): Followers {
  const all: Followers['all'] = new Set()
  const listener = (): void => {
    for (const { run } of [...all]) run()
  }
  signal.addEventListener('abort', listener, { once: true })
  return { all, listener }
}

/**
 * Calls `run` when the signal aborts, unless the result was disposed. If the signal has aborted already, `run` is
 * called at once. All callbacks of a signal share one listener, so Node does not warn of a leak.
 */
export function onAbort(signal: AbortSignal, run: () => void): Disposable {
  if (signal.aborted) run()
  const signalFollowers = followers.get(signal) ?? follow(signal)
  followers.set(signal, signalFollowers)
  const follower = { run }
  signalFollowers.all.add(follower)
  return {
    [Symbol.dispose]: () => {
      signalFollowers.all.delete(follower)
      if (signalFollowers.all.size > 0 || followers.get(signal) !== signalFollowers) return
      followers.delete(signal)
      signal.removeEventListener('abort', signalFollowers.listener)
    },
  }
}

/**
 * Returns a signal that aborts with the first of the given signals, and with the same reason. Dispose the result,
 * unless it is certain to abort. Disposing does not abort it.
 *
 * The joined signal aborts through a listener. So an earlier listener of a parent sees it as not yet aborted.
 *
 * Unlike `AbortSignal.any`, it lets go of a long-lived parent at once, and not at a garbage collection.
 */
export function joinSignals(...signals: readonly (AbortSignal | undefined)[]): JoinedSignal {
  const control = new AbortController()
  const followed: Disposable[] = []
  const release = (): void => {
    for (const subscription of followed.splice(0)) subscription[Symbol.dispose]()
  }
  const abort = (reason?: unknown): void => {
    release()
    control.abort(reason)
  }
  for (const signal of signals) {
    if (signal === undefined || control.signal.aborted) continue
    if (signal.aborted) abort(signal.reason)
    else followed.push(onAbort(signal, () => abort(signal.reason)))
  }
  return { signal: control.signal, abort, [Symbol.dispose]: release }
}

/** Resolves when the signal aborts. */
export async function whenAborted(signal: AbortSignal): Promise<void> {
  await new Promise<void>((resolve) => {
    onAbort(signal, resolve)
  })
}

/**
 * Waits for a promise, but only until the signal aborts. The work itself is not stopped.
 *
 * @throws the reason of `signal`.
 */
export async function awaitUnlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  const { promise: aborted, reject: fail } = Promise.withResolvers<never>()
  // `using` would add its helper of 1 kB to the bundle of each worker.
  const listener = onAbort(signal, () => fail(signal.reason))
  try {
    return await Promise.race([work, aborted])
  } finally {
    listener[Symbol.dispose]()
  }
}

/**
 * Yields the values of the source until it ends or the signal aborts, even if the source ignores the signal.
 *
 * @throws the reason of `signal`.
 */
export async function* iterateUntilAborted<T>(
  source: AsyncIterable<T>,
  signal: AbortSignal,
): AsyncGenerator<T, void, void> {
  const iterator = source[Symbol.asyncIterator]()
  let ended = false
  try {
    for (;;) {
      // The signal is checked first. After an abort, another read from the source might never resolve.
      signal.throwIfAborted()
      // Each read waits for the abort separately. One abort promise for the whole stream would keep every value in
      // memory.
      const next = await awaitUnlessAborted(iterator.next(), signal)
      if (next.done === true) {
        ended = true
        return
      }
      yield next.value
    }
  } finally {
    // `return` is not awaited, because a blocked source would then block the caller too.
    if (!ended) void Promise.resolve(iterator.return?.()).catch(() => undefined)
  }
}

/**
 * Runs jobs concurrently until one job resolves or rejects. The other jobs are then aborted and awaited.
 *
 * @throws the error of the job that settled first, if that job rejected.
 */
export async function raceJobs(
  signal: AbortSignal,
  jobs: readonly ((signal: AbortSignal) => Promise<void>)[],
): Promise<void> {
  using scope = joinSignals(signal)
  // Each job gets its own signal. One shared signal could have more than ten listeners, and Node would then warn of a
  // leak. These signals need no disposal, because `scope` always aborts.
  const running = jobs.map(async (job) => {
    await job(joinSignals(scope.signal).signal)
  })
  try {
    await Promise.race(running)
  } finally {
    scope.abort(new DOMException('another job has ended', 'AbortError'))
    await Promise.allSettled(running)
  }
}
