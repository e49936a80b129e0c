// Decides when an application's state is encoded as a checkpoint. That costs time in proportion to its size.

import type { StateHistory } from './history.ts'
import { MAX_SMALL_STATE_BYTES } from './state-text.ts'

/** A checkpoint is due when `evolve` has run this many times as long as a checkpoint takes. That bounds a rebuild. */
const EVOLVE_TO_CHECKPOINT_TIME_RATIO = 32
const ESTIMATED_ENCODING_BYTES_PER_MS = 20_000

export class CheckpointSchedule {
  readonly #initialBytes: number
  /** The sizes at the last attempt, if it gave no checkpoint. Otherwise the history itself knows them. */
  #missed: { readonly stateBytes: number; readonly historyBytes: number } | null = null
  #evolvedMs = 0

  constructor(initialBytes: number) {
    this.#initialBytes = initialBytes
  }

  /** The size of the state when it was last measured. */
  stateBytes(history: StateHistory): number {
    return this.#missed?.stateBytes ?? (history.checkpointBytes || this.#initialBytes)
  }

  /** A small state is always due. A larger one waits until its new events are as large, or have taken long. */
  isDue(history: StateHistory): boolean {
    const size = this.stateBytes(history)
    const newBytes = history.bytes - (this.#missed?.historyBytes ?? history.checkpointBytes)
    const checkpointMs = Math.max(1, size / ESTIMATED_ENCODING_BYTES_PER_MS)
    const hasEvolvedLong = this.#evolvedMs > EVOLVE_TO_CHECKPOINT_TIME_RATIO * checkpointMs
    return size <= MAX_SMALL_STATE_BYTES || newBytes >= size || hasEvolvedLong
  }

  timeEvolve(work: () => void): void {
    const began = performance.now()
    work()
    this.#evolvedMs += performance.now() - began
  }

  noteAttempt(history: StateHistory, stateBytes: number, isFolded: boolean): void {
    this.#missed = isFolded ? null : { stateBytes, historyBytes: history.bytes }
    this.#evolvedMs = 0
  }
}
