import { awaitUnlessAborted } from '@leastwise/base'

/** Runs at most `most` requests at once. The others wait in their order, each until its signal aborts. */
export function createRequestQueue(most: number) {
  const waiting: (() => void)[] = []
  let running = 0
  const take = async (): Promise<void> => {
    if (running < most) running += 1
    else await new Promise<void>((resolve) => waiting.push(resolve))
  }
  const passOn = (): void => {
    const next = waiting.shift()
    if (next === undefined) running -= 1
    else next()
  }
  return async <Answer>(request: () => Promise<Answer>, signal: AbortSignal): Promise<Answer> => {
    const turn = take()
    try {
      await awaitUnlessAborted(turn, signal)
      return await request()
    } finally {
      void turn.then(passOn)
    }
  }
}
