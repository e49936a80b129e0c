import { checkBytes } from '@leastwise/base'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { decodePlainData, encodePlainData } from '../app-state/plain-data.ts'

/**
 * Encodes an event, or any other plain data, as bytes for a log entry. Unlike JSON, the encoding keeps bytes, dates,
 * big integers, maps and sets.
 *
 * @throws TypeError for a value that is not plain data.
 *
 * @example
 * ```ts
 * import { decodeEvent, encodeEvent } from 'leastwise/raftlog/node'
 *
 * const event = { type: 'key-set', key: Uint8Array.of(1, 2, 3), at: new Date(0), uses: 5n }
 * const data = encodeEvent(event) // for `log.append`, or for an entry of Raft
 * assert.deepEqual(decodeEvent(data), event)
 * ```
 */
export const encodeEvent = (event: unknown): Uint8Array => encodePlainData(event)

/**
 * Decodes a result of {@link encodeEvent}.
 *
 * @throws {@link RaftLogError} `JOURNAL_UNREADABLE` for other bytes.
 *
 * @example
 * ```ts
 * import { decodeEvent, encodeEvent } from 'leastwise/raftlog/node'
 *
 * const data = encodeEvent({ members: new Set(['a', 'b']) })
 * const event = decodeEvent(data) as { members: Set<string> }
 * assert.ok(event.members.has('b'))
 * assert.throws(() => decodeEvent(Uint8Array.of(0)), { code: 'JOURNAL_UNREADABLE' })
 * ```
 */
export function decodeEvent(bytes: Uint8Array): unknown {
  checkBytes('an encoded event', bytes)
  return decodePlainData(bytes, RaftLogError)
}
