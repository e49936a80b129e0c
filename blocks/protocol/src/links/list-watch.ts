// The link by which the identity and the secrets of a server see each eviction as soon as their CA has stored it.
//
// "The list" is the signed list of evictions. A mark is a text that names one version of it.

import type { Link } from './block-links.ts'

/** The hidden member of a result of `openCa` with its {@link ListWatch}. */
export const LIST_WATCH: unique symbol = Symbol.for('leastwise.ca.list-watch')

/** What a CA has in memory, for the other blocks of its process. No member reads a store. */
export interface ListWatch extends Link {
  /** Returns the number of the list. It is the same in all processes that have read the same changes. */
  readonly number: () => number
  /** Calls `changed` after each change of the list, until the returned function is called. */
  readonly follow: (changed: () => void) => () => void
  /**
   * Returns the current list with its mark. If `held` is the mark of a recent list, the result has only the later
   * entries. For any other text it is the whole list. Call `ca.node` first, because that reads the store.
   *
   * A mark has letters and digits, and changes with the list and once an hour. So a machine that has sent the current
   * mark needs no list.
   */
  readonly since: (held: string) => Promise<{ readonly mark: string; readonly list: string }>
  /**
   * The CA's original method. If `ca.evictions` differs, the application has wrapped it, and `since` must not bypass
   * that.
   */
  readonly evictions: unknown
  readonly isEvicted: (nodeId: string) => boolean
  /** As `ca.node`. */
  readonly node: (nodeId: string) => { readonly zone?: string | undefined } | null
  /** Whether the list of this mark needs no new signature. It is false after `close`. */
  readonly isFresh: (mark: string) => boolean
  /** Whether the CA had workers when it was opened. The secrets then warn if they begin empty. */
  readonly hadWorkers: boolean
  /** Whether this is a temporary node that has no valid certificate, and asks for none. It needs the option `temporary`. */
  readonly isExpired: ((nodeId: string) => boolean) | undefined
  /**
   * Counts the changes that the CA could not store. Each may have been the renewal of a node that now looks expired.
   */
  readonly failures: () => number
}
