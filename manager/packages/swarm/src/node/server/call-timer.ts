import type { ServerLimits } from '../limits.ts'

/** Ends a connection that makes no first call in time, and an unauthenticated connection that has become idle. */
export interface CallTimer {
  readonly onCall: () => void
  /** Call it when a part of a request arrives or a part of an answer goes out. Pings and settings do not count. */
  readonly onProgress: () => void
  readonly stop: () => void
}

/** The timeout of a socket or a session cannot do this job, because any byte from the peer restarts it. */
export function startCallTimer(limits: ServerLimits, isMember: boolean, destroy: () => void): CallTimer {
  let timer: NodeJS.Timeout | null = setTimeout(destroy, limits.firstCallTimeoutMs)
  const stop = (): void => {
    if (timer !== null) clearTimeout(timer)
    timer = null
  }
  return {
    onCall: () => {
      stop()
      // A node's connection may stay idle.
      if (!isMember) timer = setTimeout(destroy, limits.anonymousIdleMs)
    },
    onProgress: () => {
      timer?.refresh()
    },
    stop,
  }
}
