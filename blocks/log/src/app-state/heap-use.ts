// A process that runs out of heap aborts, also at its next start. So a state may grow only while the heap has room to
// encode it, to rebuild it after a refusal, and to load it again. The room that this takes is the need of the state.
//
// The need is computed from the state's encoding. The heap's present use would count garbage, and so refuse by chance.

import type { StateHistory } from './history.ts'
import type { EncodedState } from './state-text.ts'

const MIB = 1024 * 1024

/** A state with this need is always accepted. */
const ALWAYS_ALLOWED_BYTES = 4 * MIB
/** The rest of the heap is for the application, and for the events in progress. */
const SHARE_OF_HEAP = 0.75
const RESERVED_BYTES = 16 * MIB
/** V8's limit includes the young generation, which holds no lasting data. By default, it has up to this size. */
const MAX_YOUNG_BYTES = 192 * MIB

/** The heap may hold each character in the live state, and in a rebuilt state or in the events. */
const COPIES_OF_TEXT = 2
/** The reader of a store holds the snapshot and the later entries in base64, beside the state. */
const COPIES_OF_TEXT_IN_STORE = 3.7
/** Until a state is measured again, each byte of its new events is taken to need at least this much. */
const MIN_NEED_PER_EVENT_BYTE = 16
/** A loaded state is not measured yet, and may consist of tiny objects. */
const MAX_NEED_PER_LOADED_BYTE = 64

/** Returns the size of the old generation, as far as it is known. */
function findHeapBytes(): number {
  // Bun does not use V8, and its limit follows the present use.
  if (process.versions['bun'] !== undefined) return Number.POSITIVE_INFINITY
  const limit = process.getBuiltinModule('node:v8').getHeapStatistics().heap_size_limit
  const flags = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ')
  const flagMib = [...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1]
  const { maxOldGenerationSizeMb } = process.getBuiltinModule('node:worker_threads').resourceLimits
  const statedBytes = Number(flagMib ?? maxOldGenerationSizeMb) * MIB
  // The application may have changed `NODE_OPTIONS` for its child processes.
  const fitsLimit = statedBytes <= limit && statedBytes >= limit - 2 * MAX_YOUNG_BYTES
  return fitsLimit ? statedBytes : Math.max(limit - MAX_YOUNG_BYTES, limit * 0.75)
}

let heapBytes: number | undefined
/** The heap that the open states of this thread take at rest. */
let allRestingBytes = 0

/** Knows the need of one state. */
export class HeapUse {
  readonly #copiesOfText: number
  #measured: { readonly at: StateHistory | null; readonly historyBytes: number; readonly need: number } = {
    at: null,
    historyBytes: 0,
    need: 0,
  }
  #needPerEventByte = MAX_NEED_PER_LOADED_BYTE
  /** This state's part of `allRestingBytes`. It is null after `close`. */
  #restingBytes: number | null = 0

  constructor(isInStore: boolean) {
    this.#copiesOfText = isInStore ? COPIES_OF_TEXT_IN_STORE : COPIES_OF_TEXT
  }

  /** Whether the heap has room for this need, beside the other open states. */
  hasRoomFor(need: number): boolean {
    if (need <= ALWAYS_ALLOWED_BYTES) return true
    heapBytes ??= findHeapBytes()
    const otherBytes = allRestingBytes - (this.#restingBytes ?? 0)
    return need <= heapBytes * SHARE_OF_HEAP - RESERVED_BYTES - otherBytes
  }

  isMeasuredAt(history: StateHistory): boolean {
    return this.#measured.at === history
  }

  /** Returns the need at the end of a history. Unless it was measured there, the result is a high estimate. */
  needAt(history: StateHistory): number {
    const { historyBytes, need } = this.#measured
    return need + Math.max(0, history.bytes - historyBytes) * this.#needPerEventByte
  }

  /**
   * Measures the need after an attempt at a checkpoint.
   *
   * @param encoded - Null if the state cannot be encoded. Only its events count then.
   * @param unfoldedBytes - The size of the history before the attempt.
   */
  measure(history: StateHistory, encoded: EncodedState | null, unfoldedBytes: number = history.bytes): void {
    const isFolded = encoded !== null && history.checkpoint?.encoded === encoded
    const textBytes = history.bytes + (isFolded ? 0 : (encoded?.exactBytes ?? 0))
    const need = (encoded?.heapBytes ?? 0) + textBytes * this.#copiesOfText

    // `evolve` may make much data from a small event.
    const eventBytes = unfoldedBytes - this.#measured.historyBytes
    if (eventBytes > 0)
      this.#needPerEventByte = Math.max(MIN_NEED_PER_EVENT_BYTE, (2 * (need - this.#measured.need)) / eventBytes)
    this.#measured = { at: history, historyBytes: history.bytes, need }
    this.#setRestingBytes(Math.round(need / this.#copiesOfText))
  }

  close(): void {
    this.#setRestingBytes(0)
    this.#restingBytes = null
  }

  #setRestingBytes(bytes: number): void {
    if (this.#restingBytes === null) return
    allRestingBytes += bytes - this.#restingBytes
    this.#restingBytes = bytes
  }
}
