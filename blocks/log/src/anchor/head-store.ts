import {
  copyArgument,
  createSerialQueue,
  FUNCTION,
  listOf,
  OBJECT,
  optional,
  type Rules,
  readOptions,
} from '@leastwise/base'
import { type AnchorHead, decodeAnchorHead, encodeAnchorHead } from '@leastwise/raftlog/contract/anchor-head.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { planAdvance } from './advance-rule.ts'
import { decodeAnchorRequest, encodeAnchorAnswer } from './anchor-messages.ts'

/** The maximum number of logs whose heads one {@link HeadStore} holds. It limits the memory to about 0.5 MiB. */
export const MAX_KEPT_HEADS = 1024

/** Options of {@link headStore}. */
export interface HeadStoreParts {
  /** The heads to start with, for example from an earlier run. At most one for each log. */
  readonly heads?: readonly AnchorHead[]
  /**
   * Called with each new head before the request is answered, for example to write the head to disk. By default, heads
   * are only held in memory.
   */
  readonly keep?: (head: AnchorHead) => Promise<void>
}

const PARTS: Rules<HeadStoreParts> = {
  heads: optional(listOf('a list of heads', OBJECT)),
  keep: optional(FUNCTION),
}

/** The server side of {@link remoteAnchor}. It stores the heads (the latest positions) of other machines' logs. */
export interface HeadStore {
  /**
   * Handles one encoded request, and returns the encoded answer.
   *
   * @param request - The bytes that the application received over its own connection.
   * @param caller - The ids of the caller's log, as authenticated by that connection.
   * @throws RaftLogError `ANCHOR_MALFORMED` if the bytes are not a request, `LOG_FOREIGN` if the request is about
   *   another log than the caller's.
   */
  readonly answer: (
    request: Uint8Array,
    caller: { readonly clusterId: string; readonly logId: string },
  ) => Promise<Uint8Array<ArrayBuffer>>
  /** Returns the stored head of each log. */
  readonly heads: () => readonly AnchorHead[]
}

const keyOf = ({ clusterId, logId }: { readonly clusterId: string; readonly logId: string }): string =>
  `${clusterId} ${logId}`

/**
 * Creates the server side of {@link remoteAnchor}, which stores the heads of other machines' logs in memory.
 *
 * @throws RangeError if more than 1,024 heads are given, or two for one log.
 */
export function headStore(parts: HeadStoreParts = {}): HeadStore {
  const { heads = [], keep } = readOptions('headStore', parts, PARTS)
  const kept = new Map(heads.map((head) => [keyOf(head), copyArgument(head)]))
  if (kept.size !== heads.length || kept.size > MAX_KEPT_HEADS) {
    throw new RangeError(`heads must be of different logs, and at most ${MAX_KEPT_HEADS}`)
  }
  const inOrder = createSerialQueue()
  return {
    heads: () => copyArgument([...kept.values()]),
    answer: async (bytes, caller) => {
      const request = decodeAnchorRequest(bytes)
      const { nonce } = request
      const key = keyOf(request.kind === 'read' ? request : request.head)
      if (key !== keyOf(caller)) {
        throw new RaftLogError(
          'LOG_FOREIGN',
          'the anchor head belongs to another log; request only the head of your own log',
        )
      }
      return await inOrder(async () => {
        const stored = kept.get(key) ?? null
        if (request.kind === 'read') return encodeAnchorAnswer({ kind: 'kept', nonce, stored })
        if (stored === null && kept.size >= MAX_KEPT_HEADS) return encodeAnchorAnswer({ kind: 'full', nonce, stored })
        const head = decodeAnchorHead(encodeAnchorHead(request.head))
        if (!mayAdvance(stored, head, request.after)) return encodeAnchorAnswer({ kind: 'conflict', nonce, stored })
        await keep?.(copyArgument(head))
        kept.set(key, head)
        return encodeAnchorAnswer({ kind: 'kept', nonce, stored: head })
      })
    },
  }
}

function mayAdvance(stored: AnchorHead | null, head: AnchorHead, after: AnchorHead | null): boolean {
  try {
    planAdvance(stored, head, after)
    return true
  } catch (error) {
    if (error instanceof RaftLogError && error.code === 'ANCHOR_CONFLICT') return false
    // `head` is not a valid successor of `after`. A correct client never sends such a request.
    if (error instanceof RangeError) {
      throw new RaftLogError(
        'ANCHOR_MALFORMED',
        'the anchor heads are out of sequence; run the same release on both sides',
        {
          cause: error,
        },
      )
    }
    throw error
  }
}
