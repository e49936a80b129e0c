import { createDeadline, joinSignals, onAbort } from '@leastwise/base'
import { EtcdLogError } from '@leastwise/external/etcd/errors.ts'
import type { KeyValueStore } from '@leastwise/external/etcd/etcd.ts'
import type { Clock } from '@leastwise/raftlog/ports.ts'
import { isPassing, leadsNoLonger } from '../log-refusals.ts'
import type { Leadership } from '../shared-log.ts'
import { watchPatienceMs } from './watch-patience.ts'

/** The default duration of a leader's lease, in milliseconds. */
// Limit: lease of a leader in etcd. Allowed: 2 seconds to 10 minutes; `LEADERSHIP_TTL_MS` unless set.
// Beyond it: `RangeError`.
export const LEADERSHIP_TTL_MS = 10_000
/** The shortest lease of a leader, in milliseconds. etcd needs about a second to replace its own leader. */
export const MIN_LEADERSHIP_TTL_MS = 2000
/** The longest lease of a leader, in milliseconds. */
export const MAX_LEADERSHIP_TTL_MS = 600_000
// The part of its lease after which a leader that could not renew it stops: clocks do not run at quite the same speed.
const SAFE_PART = 0.8
const RENEWALS = 4
const PAUSE_MS = 250

/** What a campaign works with. */
export interface CampaignParts {
  readonly etcd: KeyValueStore
  readonly clock: Clock
  readonly key: string
  readonly name: string
  /** Shown in etcd as the leader. */
  readonly memberId: string
  readonly ttlMs: number
}

const isRefused = (error: unknown): boolean => error instanceof EtcdLogError && error.code === 'ETCD_REFUSED'

interface Won {
  readonly lease: bigint
  readonly revision: bigint
  /** When the lease was asked for; it cannot end earlier than its duration after that. */
  readonly since: number
  readonly ttlMs: number
}

/**
 * Waits for the key to be free, and takes it under a lease.
 *
 * @throws RangeError if the lease is too short or too long.
 */
export async function campaign(parts: CampaignParts, signal: AbortSignal, closing: AbortSignal): Promise<Leadership> {
  const { ttlMs, clock } = parts
  if (!(ttlMs >= MIN_LEADERSHIP_TTL_MS && ttlMs <= MAX_LEADERSHIP_TTL_MS)) {
    throw new RangeError(`a lease lasts ${MIN_LEADERSHIP_TTL_MS} to ${MAX_LEADERSHIP_TTL_MS} ms, not ${ttlMs}`)
  }
  using joined = joinSignals(signal, closing)
  const ends = joined.signal
  for (;;) {
    try {
      const won = await takeOrWait(parts, ends)
      if (won !== null) return lead(parts, won, closing)
    } catch (error) {
      ends.throwIfAborted()
      if (!isPassing(error)) throw error
      await clock.sleep(PAUSE_MS, { signal: ends })
    }
  }
}

async function takeOrWait(parts: CampaignParts, signal: AbortSignal): Promise<Won | null> {
  const { etcd, clock, key } = parts
  const seen = await etcd.range({ key }, { signal })
  if (seen.kvs.length === 0) return await take(parts, signal)
  using waiting = createDeadline(signal, watchPatienceMs(etcd), clock)
  try {
    for await (const { events } of etcd.watch({ key }, seen.revision + 1n, { signal: waiting.signal })) {
      if (events.some(({ kind }) => kind === 'delete')) return null
    }
    return null
  } catch (error) {
    if (signal.aborted || !waiting.signal.aborted) throw error
    return null
  } finally {
    waiting.abort()
  }
}

async function take({ etcd, clock, key, memberId, ttlMs }: CampaignParts, signal: AbortSignal): Promise<Won | null> {
  const since = clock.now()
  const granted = await etcd.grantLease(ttlMs, { signal })
  let kept = false
  try {
    const value = new TextEncoder().encode(memberId)
    const request = {
      compare: [{ key, target: 'createRevision', is: '=', value: 0n } as const],
      success: [{ kind: 'put', key, value, lease: granted.lease } as const],
    }
    const unsure = await etcd.txn(request, { signal }).catch(async (error: unknown) => {
      if (isPassing(error)) return null
      // This manager may have slept for longer than the lease lasts, and etcd takes nothing under one that has ended.
      if (isRefused(error) && (await etcd.keepLease(granted.lease, { signal })) === 0) return null
      throw error
    })
    if (unsure?.succeeded === false) return null
    // Always read the key back. A lost answer may have been a success, and no other manager has this lease.
    const found = (await etcd.range({ key }, { signal })).kvs[0]
    if (found?.lease !== granted.lease) return null
    kept = true
    return { lease: granted.lease, revision: found.createRevision, since, ttlMs: granted.ttlMs }
  } finally {
    // Whatever was put under it, or may still be, goes with it.
    if (!kept) await etcd.revokeLease(granted.lease, { signal }).catch(() => undefined)
  }
}

function lead({ etcd, clock, name }: CampaignParts, won: Won, closing: AbortSignal): Leadership {
  const control = new AbortController()
  const { signal } = control
  let until = won.since + won.ttlMs * SAFE_PART

  const stop = (reason: Error): void => {
    ending[Symbol.dispose]()
    control.abort(reason)
  }
  /**
   * Ends the leadership after a time, unless it is aborted first. It waits for no answer, so a hanging renewal cannot
   * extend the leadership. It does not use the time of day, which may be set back.
   */
  const countDown = (ms: number): AbortController => {
    const counting = new AbortController()
    const run = async (): Promise<void> => {
      using joined = joinSignals(signal, counting.signal)
      await clock.sleep(ms, { signal: joined.signal })
      stop(leadsNoLonger())
    }
    void run().catch(() => undefined)
    return counting
  }
  const ending = onAbort(closing, () => {
    control.abort(leadsNoLonger())
  })
  const longest = won.ttlMs * SAFE_PART
  let term = countDown(Math.max(0, Math.min(until - clock.now(), longest)))

  const renew = async (): Promise<void> => {
    while (!signal.aborted) {
      await clock.sleep(won.ttlMs / RENEWALS, { signal })
      const sent = clock.now()
      // The machine may have slept, and the countdown with it.
      if (sent >= until) stop(leadsNoLonger())
      signal.throwIfAborted()
      const next = countDown(longest)
      try {
        const ttlMs = await etcd.keepLease(won.lease, { signal })
        if (ttlMs > 0) {
          until = sent + ttlMs * SAFE_PART
          term.abort()
          term = next
          continue
        }
        stop(leadsNoLonger())
      } catch (error) {
        if (!isPassing(error)) stop(leadsNoLonger())
      }
      next.abort()
    }
  }
  // It ends with the leadership, by its own signal.
  void renew().catch(() => undefined)

  let resigning: Promise<void> | null = null
  const resign = async (): Promise<void> => {
    stop(leadsNoLonger())
    // If etcd cannot be reached, the lease ends by itself.
    await etcd.revokeLease(won.lease, { signal: closing }).catch(() => undefined)
  }
  const once = async (): Promise<void> => {
    await (resigning ??= resign())
  }
  return { name, revision: won.revision, signal, resign: once, [Symbol.asyncDispose]: once }
}
