import { createHash } from 'node:crypto'

/** Random choices that depend only on a seed and on the number of the input. */
export class Dice {
  #state: number

  constructor(seed: number, input: number) {
    this.#state = createHash('sha256').update(`${seed} ${input}`).digest().readUInt32BE(0) | 1
  }

  /** From 0 to below `end`. */
  below(end: number): number {
    this.#state ^= this.#state << 13
    this.#state ^= this.#state >>> 17
    this.#state ^= this.#state << 5
    return Math.floor(((this.#state >>> 0) / 2 ** 32) * end)
  }

  oneIn(count: number): boolean {
    return this.below(count) === 0
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)]!
  }

  /** From 0 to `max`. Both ends and each order of magnitude are frequent. */
  size(max: number): number {
    const small = this.below(2 ** this.below(Math.log2(max + 1) + 1)) % (max + 1)
    return this.oneIn(4) ? max - small : small
  }

  bytes(length: number): Buffer {
    const bytes = Buffer.alloc(length)
    for (let at = 0; at < length; at += 1) bytes[at] = this.below(256)
    return bytes
  }
}
