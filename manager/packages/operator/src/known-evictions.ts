import { systemDigest } from '@leastwise/base/node/crypto.ts'
import { ClusterError } from '@leastwise/contract'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { type ClusterId, parseClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import type { EvictionBook } from '@leastwise/membership/eviction/eviction-book.ts'
import { type EvictionView, viewOf } from '@leastwise/membership/eviction/eviction-view.ts'
import { decodeEvictionView, encodeEvictionView } from '@leastwise/membership/eviction/view-codec.ts'

const EVICTIONS_BLOCK_PATTERN = /-----BEGIN LEASTWISE EVICTIONS-----([^-]*)-----END LEASTWISE EVICTIONS-----/
const ORGANIZATION_OID = '2.5.4.10'

/** Formats the evictions of a cluster as a block for an operator's identity file. */
export function formatEvictionsPemBlock(book: EvictionBook, clusterId: ClusterId): string {
  // `validUntil` is 0, because the block only lists peers to distrust, and no code checks its expiry.
  const bytes = encodeEvictionView({ ...viewOf(book), validUntil: 0 }, clusterId, systemDigest)
  const lines =
    Buffer.from(bytes)
      .toString('base64')
      .match(/.{1,64}/gu) ?? []
  return `-----BEGIN LEASTWISE EVICTIONS-----\n${lines.join('\n')}\n-----END LEASTWISE EVICTIONS-----\n`
}

/**
 * Reads the evictions from the identity file of the operator with this certificate. Returns null for a file from an
 * earlier release.
 *
 * @throws ClusterError `OPERATOR_IDENTITY_UNFIT` if the stored evictions are damaged.
 */
export function readEvictionsPemBlock(text: string, { subject }: Certificate): EvictionView | null {
  const [, block] = EVICTIONS_BLOCK_PATTERN.exec(text) ?? []
  // A truncated evictions block is an error. It must not be treated like the missing block in a file from an earlier
  // release, because evicted managers would then be trusted again.
  if (block === undefined && !text.includes('LEASTWISE EVICTIONS')) return null
  try {
    const cluster = subject.attributes.find(({ type }) => type === ORGANIZATION_OID)?.value ?? ''
    return decodeEvictionView(Buffer.from(block ?? '', 'base64'), parseClusterId(cluster), systemDigest)
  } catch (cause) {
    throw new ClusterError(
      'OPERATOR_IDENTITY_UNFIT',
      'the identity file has damaged evictions; append anew what operator issue printed for it',
      { cause },
    )
  }
}
