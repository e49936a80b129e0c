// In all answers of this folder, timestamps are epoch milliseconds. No answer holds the value of a secret.

/** The answer of an operation that removes an item. The answer holds the item's id. */
export interface RemovalAnswer {
  readonly id: string
}

/** One page of a list. */
export interface ListPage<Item> {
  readonly items: readonly Item[]
  /** The cursor with which to request the next page; null on the last page. */
  readonly next: string | null
}
