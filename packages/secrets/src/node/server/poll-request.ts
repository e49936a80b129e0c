// A worker's poll says in `after` what it already has. It repeats one of two texts from the last response:
//
// - `tag` is `HASH.NUMBER`: the hash of the node's view, and the number of the list of evictions.
// - `held` is `tag`, with the mark of that list in place of the end of the hash. The next list can then be shorter.
//
// Both have the same form, because a host's own route may check the form of `after`.
//
// A view lists the node's tasks and the versions of their secrets. A mark names one version of the list of evictions.

import type { NodeView } from './node-view.ts'

/**
 * The number of digits of the hash that `held` keeps. The mark follows them. For a plain `tag`, `listMarkOf` returns
 * the rest of the hash. That matches no mark, so the worker gets the whole list.
 */
const KEPT_DIGITS = 14

export interface PollRequest {
  /** It comes from a verified certificate. The worker chooses `after`, `cursor` and `isApplied`, and may lie. */
  readonly nodeId: string
  readonly after: string
  /** The `resultsIn` of the worker's last set. A worker that takes only complete sets sends none. */
  readonly cursor?: string | undefined
  /** Whether the worker says that its files have the values of `after`. */
  readonly isApplied?: boolean
  /** The client's address. */
  readonly from?: string | undefined
}

export const formatTag = ({ hash }: NodeView, listNumber: number): string => `${hash}.${listNumber}`

export const formatHeld = ({ hash }: NodeView, listMark: string, listNumber: number): string =>
  `${hash.slice(0, KEPT_DIGITS)}${listMark}.${listNumber}`

export const listMarkOf = ({ after }: PollRequest): string => (after.split('.', 1)[0] ?? '').slice(KEPT_DIGITS)

export const listNumberOf = ({ after }: PollRequest): number => Number(after.split('.', 2)[1])

/** Whether the worker says that it has the tasks and values of this view. */
export const holdsView = ({ after }: PollRequest, { hash }: NodeView): boolean =>
  after.startsWith(hash.slice(0, KEPT_DIGITS))
