// A small state that `evolve` has frozen is replaced by a copy, which the next event can change in place. A large state
// has no copy, so the same event fails there. This file finds such a change while the state is still small.

import { isObject, objectFieldsOf } from './state-objects.ts'
import { tryEncodeState } from './state-text.ts'

/** What is known about the copy of a frozen state. */
interface Origin {
  readonly frozen: object
  readonly copy: object
  /** The members of the copy whose originals are not frozen, by their keys. `Object.freeze` leaves such members. */
  readonly unfrozenMembers: ReadonlyMap<string, object>
}

/** Remembers which live states are copies of a frozen result of `evolve`. */
export class FrozenCopies {
  readonly #origins = new WeakMap<object, Origin>()

  /** Notes that `copy` replaces `result` as the live state. */
  note(result: unknown, copy: unknown): void {
    if (!isObject(result) || !isObject(copy) || !Object.isFrozen(result)) return
    const originals = objectFieldsOf(result)
    const unfrozenMembers = new Map([...objectFieldsOf(copy)].filter(([key]) => !Object.isFrozen(originals.get(key))))
    this.#origins.set(copy, { frozen: result, copy, unfrozenMembers })
  }

  /** Returns undefined if the state is no copy of a frozen one. */
  originOf(state: unknown): Origin | undefined {
    return isObject(state) ? this.#origins.get(state) : undefined
  }
}

/** Whether the change of a copy has hit a frozen part, and not only the inside of an unfrozen member. */
export function hasChangedFrozenPart({ frozen, copy, unfrozenMembers }: Origin): boolean {
  if (unfrozenMembers.size === 0) return true
  const members = objectFieldsOf(copy)
  const hasReplacedMember = [...unfrozenMembers].some(([key, member]) => members.get(key) !== member)
  const frozenPartOf = (state: object): string | null =>
    tryEncodeState(Object.entries(state).filter(([key]) => !unfrozenMembers.has(key)))
  return hasReplacedMember || frozenPartOf(copy) !== frozenPartOf(frozen)
}
