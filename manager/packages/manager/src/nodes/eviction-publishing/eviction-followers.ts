// Streams signed eviction lists to subscribed peers. Each peer gets the evictions that it lacks at once, and otherwise
// an empty list as a heartbeat. So it can tell a quiet publisher from one that is cut off.

import type { Clock } from '@leastwise/identity/ports.ts'
import { createSchedule } from '@leastwise/membership/renewal/schedule.ts'
import { sleepOrWake } from '@leastwise/membership/renewal/sleep-or-wake.ts'

/** One message of a signed eviction list. A large list is sent as several messages. */
export type Piece = Uint8Array<ArrayBuffer>

/** The messages of one signed eviction list, and the list's sequence number. */
export interface SignedPieces {
  readonly sequence: number
  readonly pieces: Promise<readonly Piece[]>
}

/** Options of {@link EvictionFollowers}. */
export interface FollowersOptions {
  readonly clock: Clock
  /**
   * Returns the lists for a peer that has all evictions up to the sequence number `knownSequence`. A peer that is up
   * to date gets an empty list as a heartbeat.
   */
  readonly owed: (knownSequence: number) => readonly SignedPieces[]
  readonly beatMs: number
  /**
   * Returns a random delay until a peer's first heartbeat after an update, at most `beatMs`. It spreads the heartbeats
   * of peers that were updated together.
   */
  readonly drawSilence: () => number
}

/** The reason to send a list: a heartbeat, or new evictions. */
type Why = 'beat' | 'news'

const endOfStream = (): IteratorReturnResult<undefined> => ({ done: true, value: undefined })

/**
 * The peers that subscribe to the eviction lists of one publisher. An idle peer costs one object and one promise, and
 * all peers share one timer.
 */
export class EvictionFollowers {
  readonly #options: FollowersOptions
  /** The subscribed peers. A peer's index is also its id in the schedule of heartbeats. */
  readonly #followers: (Follower | null)[] = []
  readonly #freeNumbers: number[] = []
  readonly #beats = createSchedule()
  /** Aborts the shared timer. It is set while at least one peer waits for a heartbeat. */
  #sleeping: { readonly signal: AbortSignal; readonly abort: () => void } | null = null

  constructor(options: FollowersOptions) {
    this.#options = options
  }
  follow(knownSequence: number, signal: AbortSignal | undefined): AsyncGenerator<Piece, void, void> {
    return new Follower(this, knownSequence, signal)
  }
  /** Makes all peers check for new lists now. */
  wake(): void {
    for (const follower of this.#followers) follower?.wake('news')
  }
  owed(knownSequence: number): readonly SignedPieces[] {
    return this.#options.owed(knownSequence)
  }
  join(follower: Follower): number {
    const number = this.#freeNumbers.pop() ?? this.#followers.length
    this.#followers[number] = follower
    return number
  }
  leave(number: number): void {
    this.awake(number)
    this.#followers[number] = null
    this.#freeNumbers.push(number)
  }
  /**
   * Schedules the next heartbeat of a peer. After an update the delay is random, because all peers get an update at the
   * same time.
   */
  sleep(number: number, since: Why): void {
    const { clock, beatMs, drawSilence } = this.#options
    this.#beats.add(number, clock.now() + (since === 'news' ? drawSilence() : beatMs))
    if (this.#sleeping !== null) return
    this.#sleeping = new AbortController()
    void this.#run(this.#sleeping.signal)
  }
  awake(number: number): void {
    this.#beats.cancel(number)
    if (this.#beats.size() > 0) return
    this.#sleeping?.abort()
    this.#sleeping = null
  }
  async #run(signal: AbortSignal): Promise<void> {
    const { clock, beatMs } = this.#options
    for (;;) {
      const sleptAt = clock.now()
      // The wait is at most `beatMs`, even if the clock was set back.
      const silenceMs = Math.min((this.#beats.nextAt() ?? Infinity) - sleptAt, beatMs)
      try {
        await sleepOrWake(silenceMs, { clock, signal, wake: this.#beats.earlier })
      } catch {
        // If the clock fails, heartbeats stop until the next call of `sleep`.
        if (!signal.aborted) this.#sleeping = null
        return
      }
      const now = clock.now()
      const due = this.#beats.take(now < sleptAt ? Number.MAX_VALUE : now, this.#followers.length)
      for (const number of due) this.#followers[number]?.wake('beat')
    }
  }
}

class Follower implements AsyncGenerator<Piece, void, void> {
  readonly #all: EvictionFollowers
  #knownSequence: number
  readonly #signal: AbortSignal | undefined
  #unhook: (() => void) | null = null
  #number: number | null = null
  #isOver = false
  #isAsleep = false
  /** The reason to send this peer a list, or `null` if no list is due. */
  #due: Why | null = 'news'
  #lastDue: Why = 'news'
  #pieces: Iterator<Piece> | null = null
  #resolve: ((result: IteratorResult<Piece, void>) => void) | null = null
  #reject: ((reason: unknown) => void) | null = null

  constructor(all: EvictionFollowers, knownSequence: number, signal: AbortSignal | undefined) {
    this.#all = all
    this.#knownSequence = knownSequence
    this.#signal = signal
  }
  [Symbol.asyncIterator](): this {
    return this
  }
  next(): Promise<IteratorResult<Piece, void>> {
    return new Promise((resolve, reject) => {
      this.#signal?.throwIfAborted()
      this.#resolve = resolve
      this.#reject = reject
      if (this.#isOver) resolve(endOfStream())
      else {
        if (this.#number === null) this.#join()
        this.#sendNextPiece()
      }
    })
  }
  async return(): Promise<IteratorResult<Piece, void>> {
    this.#end()
    this.#resolve?.(endOfStream())
    return await Promise.resolve(endOfStream())
  }
  async throw(error: unknown): Promise<IteratorResult<Piece, void>> {
    await this.return()
    throw error
  }
  async [Symbol.asyncDispose](): Promise<void> {
    await this.return()
  }
  wake(why: Why): void {
    this.#due = why
    if (!this.#isAsleep || this.#number === null) return
    this.#isAsleep = false
    this.#all.awake(this.#number)
    this.#sendNextPiece()
  }
  #join(): void {
    this.#number = this.#all.join(this)
    const signal = this.#signal
    if (signal === undefined) return
    const stop = (): void => {
      this.#fail(signal.reason)
    }
    signal.addEventListener('abort', stop, { once: true })
    this.#unhook = () => {
      signal.removeEventListener('abort', stop)
    }
  }
  #sendNextPiece(): void {
    const next = this.#pieces?.next()
    if (next !== undefined && next.done !== true) {
      this.#resolve?.(next)
      return
    }
    this.#pieces = null
    if (this.#due === null) {
      this.#isAsleep = true
      if (this.#number !== null) this.#all.sleep(this.#number, this.#lastDue)
      return
    }
    this.#lastDue = this.#due
    this.#due = null
    this.#fetchOwedPieces().catch((error: unknown) => {
      this.#fail(error)
    })
  }
  async #fetchOwedPieces(): Promise<void> {
    const pieces: Piece[] = []
    for (const signedList of this.#all.owed(this.#knownSequence)) {
      for (const piece of await signedList.pieces) pieces.push(piece)
      this.#knownSequence = signedList.sequence
    }
    if (this.#isOver) return
    this.#pieces = pieces.values()
    this.#sendNextPiece()
  }
  #fail(error: unknown): void {
    this.#end()
    this.#reject?.(error)
  }
  #end(): void {
    this.#isOver = true
    this.#pieces = null
    this.#unhook?.()
    if (this.#number !== null) this.#all.leave(this.#number)
    this.#number = null
  }
}
