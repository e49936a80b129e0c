/**
 * Holds a promise that rejects with the signal's reason when the signal aborts. Disposing this object removes its
 * listener from the signal.
 */
interface AbortListener extends Disposable {
  readonly aborted: Promise<never>
}

/** Listens to a signal until the result is disposed, so that long-lived signals do not collect unused listeners. */
export function listenForAbort(signal: AbortSignal): AbortListener {
  let listener: () => void = () => undefined
  const aborted = new Promise<never>((_resolve, reject) => {
    listener = () => {
      reject(signal.reason as Error)
    }
    if (signal.aborted) listener()
    else signal.addEventListener('abort', listener, { once: true })
  })
  // Prevents an unhandled rejection if no code awaits the promise.
  aborted.catch(() => undefined)
  return {
    aborted,
    [Symbol.dispose]: () => {
      signal.removeEventListener('abort', listener)
    },
  }
}

/** Waits for a promise, or throws when the signal aborts. */
export async function awaitUnlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  using abortion = listenForAbort(signal)
  return await Promise.race([work, abortion.aborted])
}

/** A signal that aborts with any of its parents, or when `abort` is called. */
export interface LinkedSignal extends Disposable {
  readonly signal: AbortSignal
  readonly abort: (reason: unknown) => void
}

/** Combines signals. Disposing the result removes its listeners from the parents. */
export function linkSignals(...parents: readonly AbortSignal[]): LinkedSignal {
  const controller = new AbortController()
  const unhook = parents.map((parent) => {
    const listener = (): void => {
      controller.abort(parent.reason)
    }
    if (parent.aborted) listener()
    else parent.addEventListener('abort', listener, { once: true })
    return (): void => {
      parent.removeEventListener('abort', listener)
    }
  })
  return {
    signal: controller.signal,
    abort: (reason) => {
      controller.abort(reason)
    },
    [Symbol.dispose]: () => {
      for (const release of unhook) release()
    },
  }
}

/** Yields the source's values until the source ends or the signal aborts, even if the source ignores the signal. */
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
