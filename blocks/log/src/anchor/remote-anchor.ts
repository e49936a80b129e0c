import { copyArgument, equalBytes, FUNCTION, type Rules, readOptions, STRING } from '@leastwise/base'
import { type AnchorHead, isSameHead } from '@leastwise/raftlog/contract/anchor-head.ts'
import type { AnchorOptions, RollbackAnchor } from '@leastwise/raftlog/contract/rollback-anchor.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { RANDOM } from '@leastwise/raftlog/port-rules.ts'
import type { RandomSource } from '@leastwise/raftlog/ports.ts'
import { checkOwner } from './advance-rule.ts'
import {
  ANCHOR_NONCE_BYTES,
  type AnchorAnswer,
  type AnchorRequest,
  decodeAnchorAnswer,
  encodeAnchorRequest,
} from './anchor-messages.ts'

/** Options of {@link remoteAnchor}. */
export interface RemoteAnchorParts {
  readonly clusterId: string
  readonly logId: string
  readonly random: RandomSource
  /**
   * Sends a request to the peer's `HeadStore`, and returns the answer. The connection must authenticate both sides. The
   * function needs its own time limit. After a rejection, the peer may or may not have handled the request.
   */
  readonly exchange: (request: Uint8Array<ArrayBuffer>, options: AnchorOptions) => Promise<Uint8Array>
}

const PARTS: Rules<RemoteAnchorParts> = {
  clusterId: STRING,
  logId: STRING,
  random: RANDOM,
  exchange: FUNCTION,
}

/**
 * Creates a rollback anchor that stores the log's head in another process. That process answers with `headStore`. The
 * anchor is safe from an attacker who has only this machine's disk.
 */
export function remoteAnchor(parts: RemoteAnchorParts): RollbackAnchor {
  const { clusterId, logId, random, exchange } = readOptions('remoteAnchor', parts, PARTS)
  const ask = async (request: AnchorRequest, options: AnchorOptions): Promise<AnchorAnswer> => {
    options.signal?.throwIfAborted()
    let bytes: Uint8Array
    try {
      bytes = await exchange(encodeAnchorRequest(request), options)
    } catch (error) {
      options.signal?.throwIfAborted()
      throw new RaftLogError(
        'ANCHOR_UNREACHABLE',
        'the peer that stores the rollback anchor cannot be reached; check that it runs',
        {
          cause: error,
        },
      )
    }
    const answer = decodeAnchorAnswer(bytes)
    if (!equalBytes(answer.nonce, request.nonce)) {
      throw new RaftLogError(
        'ANCHOR_MALFORMED',
        'the response of the anchor belongs to another request; match each response to its request',
      )
    }
    if (answer.stored !== null) checkOwner(answer.stored, { clusterId, logId })
    return answer
  }
  const nonce = (): Uint8Array<ArrayBuffer> => random.bytes(ANCHOR_NONCE_BYTES)
  return {
    read: async (options = {}): Promise<AnchorHead | null> =>
      (await ask({ kind: 'read', nonce: nonce(), clusterId, logId }, options)).stored,
    advance: async (next, after, options = {}) => {
      const head = copyArgument(next)
      checkOwner(head, { clusterId, logId })
      const { kind, stored } = await ask({ kind: 'advance', nonce: nonce(), head, after }, options)
      if (kind === 'full') {
        throw new RaftLogError(
          'ANCHOR_UNREACHABLE',
          'the peer has reached its limit of anchor heads; choose another peer',
        )
      }
      if (kind === 'conflict' || !isSameHead(stored, head)) {
        throw new RaftLogError(
          'ANCHOR_CONFLICT',
          'the peer keeps a head that this process did not write; run one process on one copy of the log',
        )
      }
    },
  }
}
