import type { ServiceImpl } from '@connectrpc/connect'
import { requireCaller } from '../access.ts'
import type { Evictions } from '../gen/leastwise/v1/evictions_pb.ts'
import { toSafeNumber } from '../wire/fields.ts'
import type { EvictionsPort } from './port.ts'
import { validateOfferedLists } from './recovery.ts'
import { OneStreamPerNode, ServerStream } from './server-stream.ts'
import { waitingOf } from './waiting.ts'

// Specification: eviction lists
// - stream: `Evictions/Follow` is a stream that stays open, one for each node. The node sends the number of its list.
//   It gets what it lacks, then each newer list at once, and at least every five minutes a list without news.
// - history: The last 64 lists are kept. A node that missed more, or half a day, gets the whole list.
// - parts: A list over 256 KiB comes in parts, at most 266. The signed message has the SHA-256 of each part. The node
//   verifies the signature first, then each part, and acts after the last one.
// - restore: A node keeps the newest megabyte of the lists with removals that it has to report. When the number jumps,
//   it opens the stream again, and sends these lists.
// - root rotation: While the root rotates, the chain under a list ends in the cross-signed root.

const encodeEvictionList = (list: Uint8Array): readonly { readonly list: Uint8Array }[] => [{ list }]

/** Implements the gRPC service that streams the signed lists of evicted nodes. */
export function evictionsService(evictions: EvictionsPort): ServiceImpl<typeof Evictions> {
  const streams = new OneStreamPerNode('evictions')
  return {
    follow: ({ known, kept }, context) =>
      new ServerStream(context, (stream) => {
        const number = toSafeNumber(known, 'caller', 'number of the last list')
        stream.replace(streams, requireCaller(context).nodeId)
        if (kept !== undefined) evictions.learn?.(validateOfferedLists(kept.lists))
        return { values: evictions.lists(number, waitingOf(stream)), encode: encodeEvictionList }
      }),
  }
}
