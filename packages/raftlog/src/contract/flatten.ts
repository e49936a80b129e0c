/**
 * Yields the items of all batches one by one. It awaits only at the end of a batch, whereas an async generator would
 * take several microtasks for each item.
 */
export function flatten<T>(batches: AsyncGenerator<readonly T[], void, void>): AsyncIterableIterator<T, void, void> {
  let batch: readonly T[] = []
  let at = 0
  let pulling: Promise<unknown> | null = null

  const pull = async (): Promise<IteratorResult<T, void>> => {
    while (at >= batch.length) {
      const next = await batches.next()
      if (next.done === true) return { done: true, value: undefined }
      batch = next.value
      at = 0
    }
    return { done: false, value: batch[at++] as T }
  }

  // Concurrent calls of `next` get their items in the order of the calls.
  const queued = async (): Promise<IteratorResult<T, void>> => {
    const mine: Promise<IteratorResult<T, void>> = (pulling ?? Promise.resolve()).then(pull)
    const settled = mine.catch(() => undefined)
    pulling = settled
    try {
      return await mine
    } finally {
      if (pulling === settled) pulling = null
    }
  }

  return {
    // Not an async function: for most items, its overhead would exceed all other work on the item.
    next: () =>
      pulling === null && at < batch.length ? Promise.resolve({ done: false, value: batch[at++] as T }) : queued(),
    return: async () => {
      batch = []
      await batches.return()
      return { done: true, value: undefined }
    },
    [Symbol.asyncIterator]() {
      return this
    },
  }
}
