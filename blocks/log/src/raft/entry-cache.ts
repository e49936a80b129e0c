import { copyBytes, equalBytes } from '@leastwise/base'
import type { RaftEntry } from '@leastwise/raftlog/contract/raft-storage-types.ts'

type EntryPosition = Pick<RaftEntry, 'index' | 'term'>

/** The durable entries of a Raft storage that are not compacted. They are in memory, so that reads are synchronous. */
export class EntryCache {
  /** The position just before the first entry. */
  #base: EntryPosition
  #entries: RaftEntry[] = []

  constructor({ index, term }: EntryPosition) {
    this.#base = { index, term }
  }

  get firstIndex(): number {
    return this.#base.index + 1
  }

  get lastIndex(): number {
    return this.#base.index + this.#entries.length
  }

  termAt(index: number): number | null {
    if (index === this.#base.index) return this.#base.term
    return this.#entryAt(index)?.term ?? null
  }

  /** Whether the cache has an entry with this index, but with other data. */
  hasOtherData({ index, data }: RaftEntry): boolean {
    const cached = this.#entryAt(index)
    return cached !== undefined && !equalBytes(data, cached.data)
  }

  /** Copies the entries from `from` up to, but not including, `to`. Only the first one may exceed `maxBytes`. */
  copyRange(from: number, to: number, maxBytes: number): RaftEntry[] {
    const copies: RaftEntry[] = []
    let totalBytes = 0
    for (let index = from; index < to; index += 1) {
      const entry = this.#entryAt(index)
      if (entry === undefined) break
      totalBytes += entry.data.length
      if (totalBytes > maxBytes && copies.length > 0) break
      copies.push({ ...entry, data: copyBytes(entry.data) })
    }
    return copies
  }

  /** Adds consecutive entries. They replace the cached ones from their first index on. */
  put(entries: readonly RaftEntry[]): void {
    if (entries[0] !== undefined) this.dropFrom(entries[0].index)
    for (const entry of entries) this.#entries.push(entry)
  }

  dropFrom(index: number): void {
    if (index <= this.lastIndex) this.#entries.length = index - this.firstIndex
  }

  /** Drops the entries up to and including this index, unless they are gone already. */
  dropUpTo(index: number): void {
    const term = this.termAt(index)
    if (term === null) return
    this.#entries = this.#entries.slice(index - this.#base.index)
    this.#base = { index, term }
  }

  #entryAt(index: number): RaftEntry | undefined {
    return this.#entries[index - this.firstIndex]
  }
}
