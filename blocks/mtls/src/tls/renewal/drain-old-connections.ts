// After a renewal, open connections still use the former certificate. This file tracks which connection uses which
// one, asks the old connections to close after their requests, and destroys those that miss the deadline.
//
// Each update of the certificate or the roots starts a new generation. To finish a connection is to ask it to close
// after its requests, and to cut it is to destroy it at once.

import type { Duplex } from 'node:stream'
import { having, joinSignals, type Rules, readOptions } from '@leastwise/base'
import { SIGNAL } from '@leastwise/identity/certificate/option-rules.ts'
import type { Clock } from '@leastwise/identity/ports.ts'
import { cutConnection } from '../connections/cut-connection.ts'
import { TIME_LIMIT } from '../connections/tls-rules.ts'

/** Options of draining: how long old connections may stay open, and the clock that measures this time. */
export interface DrainOptions {
  readonly clock: Pick<Clock, 'sleep'>
  /** Connections that are still open after this many milliseconds are destroyed. */
  readonly deadlineMs: number
  /** Aborts only the wait. The old connections have been asked to close, but are then not destroyed at the deadline. */
  readonly signal: AbortSignal
}

const DRAIN_RULES: Rules<DrainOptions> = {
  clock: having('sleep', 'a clock, such as systemClock'),
  deadlineMs: TIME_LIMIT,
  signal: SIGNAL,
}

/** The result of draining: how many old connections closed in time, and how many were destroyed. */
export interface DrainReport {
  /** The number of connections that closed before the deadline. */
  readonly finished: number
  /** The number of connections that were destroyed at the deadline. */
  readonly cut: number
}

interface TrackedConnection {
  readonly generation: number
  /** Asks the connection to close after its current requests. */
  finish: (() => void) | null
}

/**
 * Tracks the open connections of a process, each with the generation of the identity that it uses. The generation
 * starts at 0, and increases with each new identity.
 */
export interface LiveConnections {
  readonly add: (connection: Duplex, generation: number) => void
  /**
   * Registers the function that closes a connection gracefully. It is called at once if the connection was already
   * asked to close.
   */
  readonly finishWith: (connection: Duplex, finish: () => void) => void
  /**
   * Asks a connection to close gracefully. Further calls do nothing. It also works for a connection that is added
   * later.
   */
  readonly finish: (connection: Duplex) => void
  /**
   * Asks all connections of generations below `generation` to close, including those that are still in their handshake.
   */
  readonly finishBelow: (generation: number) => void
  /** Returns the generation of a connection, or `null` if the connection is closed or not tracked. */
  readonly generationOf: (connection: Duplex) => number | null
  /** Returns the open connections of generations below `generation`. */
  readonly below: (generation: number) => readonly Duplex[]
  readonly size: number
  /**
   * Asks all connections of generations below `generation` to close, and destroys those that remain at the deadline.
   * Resolves when all have closed.
   */
  readonly drainBelow: (generation: number, options: DrainOptions) => Promise<DrainReport>
}

type CloseListener = (connection: Duplex, generation: number) => void

export function createLiveConnections(): LiveConnections {
  const openConnections = new Map<Duplex, TrackedConnection>()
  const closingConnections = new WeakSet<Duplex>()
  /** Each running drain is told of each connection that closes. */
  const closeListeners = new Set<CloseListener>()
  // Each connection of a lower generation has been asked to close.
  let closingBelow = 0

  const below = (generation: number): readonly Duplex[] =>
    [...openConnections].flatMap(([connection, entry]) => (entry.generation < generation ? [connection] : []))
  const finish = (connection: Duplex): void => {
    if (closingConnections.has(connection)) return
    closingConnections.add(connection)
    openConnections.get(connection)?.finish?.()
  }
  const finishBelow = (generation: number): void => {
    closingBelow = Math.max(closingBelow, generation)
    for (const connection of below(generation)) finish(connection)
  }

  return {
    finish,
    finishBelow,
    below,
    add: (connection, generation) => {
      if (connection.destroyed || openConnections.has(connection)) return
      openConnections.set(connection, { generation, finish: null })
      // A handshake with a former identity may complete after the other connections were asked to close.
      if (generation < closingBelow) closingConnections.add(connection)
      connection.once('close', () => {
        openConnections.delete(connection)
        for (const noteClosed of closeListeners) noteClosed(connection, generation)
      })
    },
    finishWith: (connection, closeGracefully) => {
      const entry = openConnections.get(connection)
      if (entry === undefined) return
      entry.finish = closeGracefully
      if (closingConnections.has(connection)) closeGracefully()
    },
    generationOf: (connection) => openConnections.get(connection)?.generation ?? null,
    get size() {
      return openConnections.size
    },
    drainBelow: (generation, options) => drainConnections({ below, finishBelow }, closeListeners, generation, options),
  }
}

/** Asks the connections below `generation` to close, waits for them until the deadline, and then cuts the rest. */
async function drainConnections(
  { below, finishBelow }: Pick<LiveConnections, 'below' | 'finishBelow'>,
  closeListeners: Set<CloseListener>,
  generation: number,
  options: DrainOptions,
): Promise<DrainReport> {
  const { clock, deadlineMs, signal } = readOptions('hot.drain', options, DRAIN_RULES)
  signal.throwIfAborted()
  const countedConnections = new Set(below(generation))
  finishBelow(generation)
  let remainingConnections = new Set(below(generation))
  if (remainingConnections.size === 0) return { finished: countedConnections.size, cut: 0 }

  // This ends the sleep below early: when the caller aborts, or when the last old connection has closed.
  using allClosed = joinSignals(signal)
  const noteClosed: CloseListener = (connection, connectionGeneration) => {
    if (connectionGeneration >= generation) return
    // A slow handshake can add an old connection during the drain. So each one is counted when it closes, and the
    // open ones are listed again before the wait ends.
    countedConnections.add(connection)
    remainingConnections.delete(connection)
    if (remainingConnections.size === 0) remainingConnections = new Set(below(generation))
    if (remainingConnections.size === 0) allClosed.abort()
  }
  closeListeners.add(noteClosed)
  try {
    await clock.sleep(deadlineMs, { signal: allClosed.signal })
  } catch (error) {
    signal.throwIfAborted()
    if (!allClosed.signal.aborted) throw error
  } finally {
    closeListeners.delete(noteClosed)
  }

  // These have missed the deadline. There are none if the sleep has ended early.
  const lateConnections = below(generation)
  for (const connection of lateConnections) cutConnection(connection)
  await Promise.all(lateConnections.map(waitForClose))
  for (const connection of lateConnections) countedConnections.add(connection)
  return { finished: countedConnections.size - lateConnections.length, cut: lateConnections.length }
}

const waitForClose = async (connection: Duplex): Promise<void> => {
  if (connection.closed) return
  await new Promise<void>((resolve) => {
    connection.once('close', () => {
      resolve()
    })
  })
}
