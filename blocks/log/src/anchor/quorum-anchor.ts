import { copyArgument, limit, readOptions } from '@leastwise/base'
import type { AnchorHead } from '@leastwise/raftlog/contract/anchor-head.ts'
import type { RollbackAnchor } from '@leastwise/raftlog/contract/rollback-anchor.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { ANY_NUMBER } from '@leastwise/raftlog/port-rules.ts'

/** The maximum number of anchors that {@link quorumAnchor} combines. */
export const MAX_ANCHORS = 15

/** Options of {@link quorumAnchor}. */
export interface QuorumAnchorOptions {
  /** How many anchors must answer. It must be more than half of them. Default: the smallest majority. */
  readonly quorum?: number
}

/**
 * Waits until `wanted` promises have succeeded, or until so many have failed that this is impossible. Returns the
 * results and failures up to then.
 */
async function gather<T>(
  asked: readonly Promise<T>[],
  wanted: number,
): Promise<{ readonly results: readonly T[]; readonly failures: readonly unknown[] }> {
  const results: T[] = []
  const failures: unknown[] = []
  await new Promise<void>((resolve) => {
    const check = (): void => {
      if (results.length >= wanted || failures.length > asked.length - wanted) resolve()
    }
    for (const one of asked) {
      one.then(
        (result) => {
          results.push(result)
          check()
        },
        (error: unknown) => {
          failures.push(error)
          check()
        },
      )
    }
  })
  return { results: [...results], failures: [...failures] }
}

const hasCode = (error: unknown, code: string): boolean => error instanceof RaftLogError && error.code === code

/**
 * Combines `n` rollback anchors into one that works while `k` of them answer. The others may be down, slow or new.
 *
 * A read returns the latest head among `k` answers. At least `2k - n` of these come from anchors that stored the last
 * update. So a rollback is detected even if up to `2k - n - 1` anchors have lost the head or lie about it. A lying
 * anchor can cause the refusal of a good log, but never the acceptance of an old one.
 *
 * @param anchors - 1 to 15 anchors. Place them so that access to one gives no access to another.
 * @throws RangeError if the number of anchors is out of range, or if `quorum` is no majority or exceeds that number.
 */
export function quorumAnchor(anchors: readonly RollbackAnchor[], options: QuorumAnchorOptions = {}): RollbackAnchor {
  const all = [...anchors]
  const { quorum = Math.floor(all.length / 2) + 1 } = readOptions('quorumAnchor', options, {
    quorum: limit(ANY_NUMBER),
  })
  if (all.length === 0 || all.length > MAX_ANCHORS) throw new RangeError(`anchors must be 1 to ${MAX_ANCHORS}`)
  if (!(Number.isInteger(quorum) && 2 * quorum > all.length && quorum <= all.length)) {
    throw new RangeError('quorum must be more than half of the anchors, and at most all')
  }
  const refuse = (failures: readonly unknown[]): RaftLogError => {
    const conflict = failures.find((error) => hasCode(error, 'ANCHOR_CONFLICT'))
    if (conflict instanceof RaftLogError) return conflict
    const [first] = failures
    if (first instanceof RaftLogError && failures.every((error) => hasCode(error, 'LOG_FOREIGN'))) return first
    return new RaftLogError(
      'ANCHOR_UNREACHABLE',
      `${failures.length} of ${all.length} anchors failed, and ${quorum} must answer; bring one back`,
      { cause: first },
    )
  }
  return {
    read: async (given) => {
      const asking = copyArgument(given)
      asking?.signal?.throwIfAborted()
      const { results, failures } = await gather(
        all.map(async (anchor) => await anchor.read(asking)),
        quorum,
      )
      asking?.signal?.throwIfAborted()
      if (results.length < quorum) throw refuse(failures)
      return results.reduce<AnchorHead | null>(
        (latest, head) => (head !== null && head.count > (latest?.count ?? 0n) ? head : latest),
        null,
      )
    },
    advance: async (next, last, given) => {
      // The slower anchors go on after this call has resolved.
      const head = copyArgument(next)
      const after = copyArgument(last)
      const asking = copyArgument(given)
      asking?.signal?.throwIfAborted()
      const asked = all.map(async (anchor) => {
        await anchor.advance(head, after, asking)
      })
      const { results, failures } = await gather(asked, quorum)
      asking?.signal?.throwIfAborted()
      if (results.length < quorum) throw refuse(failures)
    },
  }
}
