import type { Notifier } from '@leastwise/base'

/**
 * Returns the names of the followers (subscribers) that a state change affects. Null means that all followers are
 * affected.
 */
export type FindAffectedFollowers<State> = (before: State, after: State) => Iterable<string> | null

/** The iterator of a follower that may hold a value back. */
export interface Wakeable {
  readonly wake: () => void
}

/** A subscriber to changes of a state. There may be thousands, and each gets only the changes that affect it. */
export interface Follower<State, Value> {
  /** The name by which {@link FindAffectedFollowers} refers to this follower. */
  readonly name: string
  /**
   * Returns the value to yield, or null to yield nothing. `before` is the state before the oldest change that affects
   * this follower and that the follower has not seen yet. `before` is null at the first call.
   *
   * @param iterator - Its `wake` causes another call of `look`, also without a change.
   */
  readonly look: (after: State, before: State | null, iterator: Wakeable) => Value | null
  /** Called when the iteration ends. */
  readonly end?: () => void
}

/**
 * Yields a follower's values: once at the start, and after each state change that affects the follower. Only the
 * followers whose names `concerned` returns are woken. `concerned` is called only once per change, provided that all
 * followers pass the same function.
 *
 * @param begin - Is awaited before the first call of `follower.look`.
 */
export type FollowState<State> = <Value>(
  concerned: FindAffectedFollowers<State>,
  follower: Follower<State, Value>,
  begin?: (() => Promise<void>) | null,
) => AsyncIterableIterator<Value, void, void>

interface FollowerGroupMember<State> {
  /** Called when a change since the state `before` affects this follower. */
  readonly notify: (before: State) => void
}

/** The followers that use the same {@link FindAffectedFollowers} function. */
class FollowerGroup<State> {
  readonly state: () => State
  readonly #changed: Notifier
  #listening: Disposable | null = null
  readonly #concerned: FindAffectedFollowers<State>
  readonly #members = new Map<string, readonly FollowerGroupMember<State>[]>()
  /** The last state of which this group's followers were notified; null while the group has no followers. */
  #seen: State | null = null

  constructor(state: () => State, changed: Notifier, concerned: FindAffectedFollowers<State>) {
    this.state = state
    this.#changed = changed
    this.#concerned = concerned
  }
  /** Returns the state from which the group computes its next change. */
  seen(): State {
    return this.#seen ?? this.state()
  }
  join(name: string, member: FollowerGroupMember<State>): void {
    this.#seen ??= this.state()
    this.#listening ??= this.#changed.listen(this.#wake)
    this.#members.set(name, [...(this.#members.get(name) ?? []), member])
  }
  leave(name: string, member: FollowerGroupMember<State>): void {
    const others = (this.#members.get(name) ?? []).filter((each) => each !== member)
    if (others.length > 0) this.#members.set(name, others)
    else this.#members.delete(name)
    if (this.#members.size > 0) return
    this.#seen = null
    this.#listening?.[Symbol.dispose]()
    this.#listening = null
  }
  readonly #wake = (): void => {
    const [before, after] = [this.#seen, this.state()]
    if (before === null || before === after) return
    this.#seen = after
    for (const name of this.#concerned(before, after) ?? [...this.#members.keys()])
      for (const member of this.#members.get(name) ?? []) member.notify(before)
  }
}

const ITERATION_DONE: IteratorReturnResult<undefined> = { done: true, value: undefined }

/**
 * The iterator of one follower. To save memory, a waiting iterator is one object with one promise, and references no
 * state.
 */
class FollowerIterator<State, Value> implements AsyncIterableIterator<Value, void, void> {
  readonly #group: FollowerGroup<State>
  /** The follower; null after the iteration has ended. */
  #follower: Follower<State, Value> | null
  #begin: (() => Promise<void>) | null
  #hasJoined = false
  #isDue = true
  /** The state before the first change that the follower has not seen yet. */
  #before: State | null = null
  #resolve: ((result: IteratorResult<Value, void>) => void) | null = null
  #reject: ((error: unknown) => void) | null = null

  constructor(group: FollowerGroup<State>, follower: Follower<State, Value>, begin: (() => Promise<void>) | null) {
    this.#group = group
    this.#follower = follower
    this.#begin = begin
  }
  [Symbol.asyncIterator](): this {
    return this
  }
  next(): Promise<IteratorResult<Value, void>> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
      const begin = this.#begin
      this.#begin = null
      if (begin === null) this.#look()
      else
        begin().then(
          () => {
            this.#look()
          },
          (error: unknown) => {
            this.#fail(error)
          },
        )
    })
  }
  async return(): Promise<IteratorResult<Value, void>> {
    this.#end()
    this.#resolve?.(ITERATION_DONE)
    return await Promise.resolve(ITERATION_DONE)
  }
  notify(before: State): void {
    if (!this.#isDue) this.#before = before
    this.#isDue = true
    if (this.#resolve !== null) this.#look()
  }
  wake(): void {
    this.notify(this.#group.seen())
  }
  #look(): void {
    const follower = this.#follower
    if (follower === null) {
      this.#resolve?.(ITERATION_DONE)
      return
    }
    if (!this.#hasJoined) this.#group.join(follower.name, this)
    this.#hasJoined = true
    if (!this.#isDue) return
    const before = this.#before
    this.#isDue = false
    this.#before = null
    try {
      const value = follower.look(this.#group.state(), before, this)
      if (value === null) return
      this.#resolve?.({ done: false, value })
      this.#resolve = null
      this.#reject = null
    } catch (error) {
      this.#fail(error)
    }
  }
  #fail(error: unknown): void {
    this.#end()
    this.#reject?.(error)
  }
  #end(): void {
    if (this.#hasJoined && this.#follower !== null) this.#group.leave(this.#follower.name, this)
    this.#follower?.end?.()
    this.#follower = null
  }
}

/**
 * Creates the {@link FollowState} function for a state. The owner of the state must notify `changed` after each change.
 */
export function createStateFollowFunction<State>(state: () => State, changed: Notifier): FollowState<State> {
  const groups = new Map<FindAffectedFollowers<State>, FollowerGroup<State>>()
  return (concerned, follower, begin = null) => {
    const group = groups.get(concerned) ?? new FollowerGroup(state, changed, concerned)
    groups.set(concerned, group)
    return new FollowerIterator(group, follower, begin)
  }
}
