// A worker's poll, and the text `after` with which it says what it already has. That text names two things:
//
// - The node's view: its tasks, and the versions of their secrets. A hash names the view.
// - The list of evictions. It has a rising number, and a mark with which a later list can continue it.
//
// Each response offers up to two such texts, and the next poll repeats one of them:
//
//   tag    <hash>.<number>                   the next list of evictions is whole
//   held   <start of hash><mark>.<number>    the next list can have only the later entries
//
// Both have the same form, because an application's own route may check the form of `after`.

import type { NodeView } from './node-view.ts'

/** The number of digits of the hash that `held` keeps. */
const KEPT_DIGITS = 14

/** The worker chooses `after`, `cursor` and `isApplied`, and may lie. */
export interface PollRequest {
  /** It comes from a verified certificate. */
  readonly nodeId: string
  /** The `tag` or `held` of the last response. It decides when the poll is answered. */
  readonly after: string
  /**
   * The whole hash of the view that the worker holds, so that the response can have only the changes since that view.
   * A worker that always wants all its tasks and values sends none.
   */
  readonly cursor?: string | undefined
  /** Whether the worker says that its files have the values of `after`. */
  readonly isApplied?: boolean
  /** The client's address. */
  readonly from?: string | undefined
}

export const formatTag = ({ hash }: NodeView, listNumber: number): string => `${hash}.${listNumber}`

export const formatHeld = ({ hash }: NodeView, listMark: string, listNumber: number): string =>
  `${hash.slice(0, KEPT_DIGITS)}${listMark}.${listNumber}`

/** For a `tag`, it returns the rest of the hash. That matches no mark, so the worker gets the whole list. */
export function listMarkOf({ after }: PollRequest): string {
  const [beforeDot = ''] = after.split('.', 1)
  return beforeDot.slice(KEPT_DIGITS)
}

export const listNumberOf = ({ after }: PollRequest): number => Number(after.split('.', 2)[1])

/** Whether the worker says that it has the tasks and values of this view. */
export const holdsView = ({ after }: PollRequest, { hash }: NodeView): boolean =>
  after.startsWith(hash.slice(0, KEPT_DIGITS))
