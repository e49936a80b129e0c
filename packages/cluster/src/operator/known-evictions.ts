import {
  type Certificate,
  type ClusterId,
  decodeEvictionView,
  type EvictionBook,
  type EvictionView,
  encodeEvictionView,
  parseClusterId,
  viewOf,
} from '@leastwise/identity'
import { systemDigest } from '@leastwise/identity/node'
import { ClusterError } from '../errors.ts'

const BLOCK = /-----BEGIN LEASTWISE EVICTIONS-----([^-]*)-----END LEASTWISE EVICTIONS-----/
const ORGANIZATION = '2.5.4.10'

/** Who is evicted in a cluster, as a block for the file of an operator. */
export function formatEvictions(book: EvictionBook, clusterId: ClusterId): string {
  // It only says whom not to believe, and nobody goes by its end.
  const bytes = encodeEvictionView({ ...viewOf(book), validUntil: 0 }, clusterId, systemDigest)
  const lines =
    Buffer.from(bytes)
      .toString('base64')
      .match(/.{1,64}/gu) ?? []
  return `-----BEGIN LEASTWISE EVICTIONS-----\n${lines.join('\n')}\n-----END LEASTWISE EVICTIONS-----\n`
}

/**
 * The evictions in the file of an operator with this certificate; null where an earlier release made it.
 *
 * @throws ClusterError `OPERATOR_IDENTITY_UNFIT` if they are damaged.
 */
export function readEvictions(text: string, { subject }: Certificate): EvictionView | null {
  const [, block] = BLOCK.exec(text) ?? []
  // A block that is cut off is none of an earlier release: whoever is in it must not be believed.
  if (block === undefined && !text.includes('LEASTWISE EVICTIONS')) return null
  try {
    const cluster = subject.attributes.find(({ type }) => type === ORGANIZATION)?.value ?? ''
    return decodeEvictionView(Buffer.from(block ?? '', 'base64'), parseClusterId(cluster), systemDigest)
  } catch (cause) {
    throw new ClusterError(
      'OPERATOR_IDENTITY_UNFIT',
      'the identity file has damaged evictions; append anew what operator issue printed for it',
      { cause },
    )
  }
}
