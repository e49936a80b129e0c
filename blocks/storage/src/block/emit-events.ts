// Delivers audit events to the application's `onEvent`. A listener that fails never fails the block, and a client
// cannot flood the listener with equal events.

import { AsyncResource } from 'node:async_hooks'
import { asError } from '@leastwise/base/errors/coded-errors.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import type { Clock } from '@leastwise/base/ports.ts'
import type { BlockEvent, Emit, EventFacts } from './block-events.ts'

type Listener = (event: BlockEvent) => unknown

const INTERVAL_MS = 10_000
const MAX_EQUAL_EVENTS = 16
/** These events are never limited. Each follows a stored change, so no client can repeat it. */
const UNLIMITED: ReadonlySet<EventFacts['event']> = new Set(['changed', 'node-removed', 'root-rotation', 'task-ended'])

/** Calls the listener at once, and does not await it. Its failures give one warning in each interval. */
function callListener(onEvent: Listener, clock: Pick<Clock, 'now'>): Emit {
  let warnedAt = -Infinity
  const warn = (error: unknown): void => {
    if (Math.abs(clock.now() - warnedAt) < INTERVAL_MS) return
    warnedAt = clock.now()
    emitWarning(`onEvent has failed, so events are lost: ${asError(error).message}`, {
      code: 'LEASTWISE_LISTENER_FAILED',
    })
  }
  return (facts) => {
    const event: Record<string, unknown> = { at: Math.floor(clock.now()) }
    for (const [name, value] of Object.entries<unknown>(facts)) if (value !== undefined) event[name] = value
    try {
      const result = onEvent(event as BlockEvent)
      if (typeof result === 'object') Promise.resolve(result).catch(warn)
    } catch (error) {
      warn(error)
    }
  }
}

/**
 * Creates the `emit` of a block. It drops the equal events of an interval beyond a limit. At the end of the interval,
 * the event `missed` reports how many were dropped.
 */
export function createEmit(onEvent: Listener, clock: Pick<Clock, 'now'>, closing: AbortSignal): Emit {
  const send = callListener(onEvent, clock)
  /** How often each event has occurred in the present interval. The first event begins an interval. */
  const counts = new Map<string, number>()
  let startedAt = 0
  let missed = 0
  let timer: NodeJS.Timeout | undefined
  // `missed` belongs to no caller, so it does not run in a caller's async context.
  const endInterval = AsyncResource.bind((): void => {
    const count = missed
    clearTimeout(timer)
    counts.clear()
    missed = 0
    if (count > 0) send({ event: 'missed', count })
  })
  const countEqual = (facts: EventFacts): number => {
    if (clock.now() - startedAt >= INTERVAL_MS) endInterval()
    if (counts.size === 0) {
      startedAt = clock.now()
      // `clock.sleep` would keep the process alive.
      timer = setTimeout(endInterval, INTERVAL_MS).unref()
    }
    // Events are equal only if all their facts are, so a flood hides no other node, token, secret or version. The
    // address is left out, because a client can vary it.
    const key = JSON.stringify({ ...facts, from: undefined })
    const count = (counts.get(key) ?? 0) + 1
    counts.set(key, count)
    return count
  }
  closing.addEventListener('abort', endInterval)
  return (facts) => {
    if (UNLIMITED.has(facts.event) || countEqual(facts) <= MAX_EQUAL_EVENTS) send(facts)
    else missed += 1
  }
}
