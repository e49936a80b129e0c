import type { History } from './history.ts'
import type { Replica } from './replica.ts'
import { type StateText, textOrNull } from './state-text.ts'

/** A state up to this size is copied or compared at each use. That takes a few hundredths of a millisecond. */
export const SMALL_BYTES = 4096
/** A larger state is copied only while a budget of bytes lasts. This is the initial and the maximum budget. */
const MAX_CREDIT_BYTES = 1024 * 1024
const CREDIT_PER_USE_BYTES = 64

/** Provides the encoded state, from which exact copies are made. */
export interface Lender {
  /** The size of the state when it was last measured. */
  readonly size: () => number
  /** Returns the encoded state at this history; null if it cannot be encoded, or would need a replay. */
  readonly encodedAt: (history: History) => StateText | null
}

/**
 * A copy of the state for application code that should only read it: `decide`, or a caller. A change to this copy
 * affects no other copy and no snapshot.
 *
 * Copying for each use would cost time in proportion to the state's size. So a large state is reused, and is checked
 * for changes only from time to time. After the application has changed the copy once, it is checked at every use.
 */
export class Loan {
  readonly #replica: Replica
  readonly #lender: Lender
  #credit = MAX_CREDIT_BYTES
  #wasChanged = false
  /** The last value that was returned as an exact copy. */
  #copy: { readonly value: unknown; readonly text: string } | null = null

  constructor(replica: Replica, lender: Lender) {
    this.#replica = replica
    this.#lender = lender
  }

  /** Whether `evolve` will later change the last value that was returned. */
  get isShared(): boolean {
    return this.#copy === null && !this.#wasChanged
  }

  valueAt(history: History): unknown {
    const copy = this.#copy
    this.#copy = null
    const isIntact = copy !== null && textOrNull(copy.value) === copy.text
    if (copy !== null && !isIntact) this.#wasChanged = true
    const exact = this.#pay() ? this.#lender.encodedAt(history) : null
    const isSameAgain = isIntact && this.#replica.at === history
    if (!isSameAgain && (copy !== null || exact !== null || this.#wasChanged)) this.#replica.forget()
    const value = this.#replica.valueAt(history)
    if (exact !== null) this.#copy = { value, text: exact.text }
    return value
  }

  #pay(): boolean {
    const size = this.#lender.size()
    if (size <= SMALL_BYTES || this.#wasChanged) return true
    this.#credit = Math.min(MAX_CREDIT_BYTES, this.#credit + CREDIT_PER_USE_BYTES)
    if (size > this.#credit) return false
    this.#credit -= size
    return true
  }
}
