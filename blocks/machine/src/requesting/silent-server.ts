// Leaves a server that is frozen, or whose store hangs, long before a request's time limit. Such a server keeps its
// connections open, so only its silence shows the fault.
//
// Silence alone proves little, because all servers may be busy, or this process may have been suspended. So the request
// stays open, and ends only when another server has shown that it is ready. While a server answers, nothing is sent.

import { joinSignals } from '@leastwise/base'
import { sendMessage } from './send-message.ts'
import type { ListedServer } from './server-list.ts'

/** A server answers a poll, or sends a heartbeat, after ten seconds and one read of its stores. */
// Limit: silence of a server towards a worker with several URLs. Beyond it: the worker turns to a server that is ready.
const MAX_SILENCE_MS = 14_000

type RequestOptions = Parameters<typeof sendMessage>[3]

/** Dispose of it when its request has ended. */
interface SilenceWatch extends Disposable {
  /** The options for the request. Their signal also aborts when the server is left. */
  readonly options: RequestOptions
}

/** Resolves with the first of these servers that can read its stores. */
async function findReadyServer(origins: readonly string[], { agent, signal }: RequestOptions): Promise<string> {
  const check = async (origin: string): Promise<string> => {
    await sendMessage({ origin, hasOthers: false }, 'health', {}, { agent, signal })
    return origin
  }
  return await Promise.any(origins.map(check))
}

export function watchSilence({ untried, chooseNext }: ListedServer, options: RequestOptions): SilenceWatch {
  if (untried.length === 0) return { options, [Symbol.dispose]: () => undefined }
  const request = joinSignals(options.signal)
  /** Ends the search for another server. */
  let search: AbortController | undefined

  const leaveIfOtherIsReady = async (): Promise<void> => {
    const { signal } = (search = new AbortController())
    const readyOrigin = await findReadyServer(untried, { ...options, signal }).catch(() => null)
    if (readyOrigin === null || signal.aborted) return
    chooseNext(readyOrigin)
    request.abort(new Error('the server is silent'))
  }
  const timer = setTimeout(() => void leaveIfOtherIsReady(), MAX_SILENCE_MS).unref()
  const noteSignOfLife = (): void => {
    search?.abort()
    timer.refresh()
  }

  const { onBytes, onHeartbeat } = options
  return {
    options: {
      ...options,
      signal: request.signal,
      onBytes: (count) => {
        noteSignOfLife()
        onBytes?.(count)
      },
      onHeartbeat:
        onHeartbeat &&
        ((...given) => {
          noteSignOfLife()
          onHeartbeat(...given)
        }),
    },
    [Symbol.dispose]: () => {
      clearTimeout(timer)
      search?.abort()
      request[Symbol.dispose]()
    },
  }
}
