// The live state is the one copy of an application's state on which `evolve` runs, and which readers get. This file
// notices that a reader has changed it, by comparing its encoding with an earlier one.

import { type EncodedState, hasEncoding, MAX_SMALL_STATE_BYTES } from './state-text.ts'

/** The initial and maximum budget for checks of a larger state. Each check subtracts the size of the state. */
export const MAX_CHECK_BUDGET_BYTES: number = 1024 * 1024
/** Each use of a larger state adds this much to the budget. */
const CHECK_BUDGET_PER_USE_BYTES = 64

/**
 * Detects that application code other than `evolve` has changed the live state.
 *
 * A check costs time in proportion to the size of the state. So a large state is checked only from time to time. After
 * the application has changed the state once, the state is checked at every use.
 */
export class MutationGuard {
  #budget = MAX_CHECK_BUDGET_BYTES
  #wasMutated = false
  #watched: { readonly value: unknown; readonly encoded: EncodedState } | null = null

  /** Whether a state of this size can be checked now. The cost is subtracted from the budget. */
  canAfford(size: number): boolean {
    if (size <= MAX_SMALL_STATE_BYTES || this.#wasMutated) return true
    this.#budget = Math.min(MAX_CHECK_BUDGET_BYTES, this.#budget + CHECK_BUDGET_PER_USE_BYTES)
    if (size > this.#budget) return false
    this.#budget -= size
    return true
  }

  /** Remembers a value together with its encoded form. */
  watch(value: unknown, encoded: EncodedState): void {
    this.#watched = { value, encoded }
  }

  /** Whether the watched value has changed. The value is no longer watched afterwards. */
  findsMutation(): boolean {
    const watched = this.#watched
    this.#watched = null
    const isMutated = watched !== null && !hasEncoding(watched.value, watched.encoded)
    this.#wasMutated ||= isMutated
    return isMutated
  }
}
