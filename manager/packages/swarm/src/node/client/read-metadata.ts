import { SwarmError } from '../../errors.ts'
import { isUnimplementedError } from '../../wire/call-errors.ts'
import { type ManagerLink, runStreamingCall } from './manager-link.ts'

/** The timeout for reading one file, in milliseconds. */
const METADATA_FILE_TIMEOUT_MS = 60_000

/** The file that {@link readMetadata} reads. */
export interface MetadataFile {
  readonly name: string
  /** The size limit. A longer file is truncated after `maxBytes + 1` bytes. */
  readonly maxBytes: number
  readonly signal: AbortSignal
}

/**
 * Reads a file of operator-signed metadata from a manager. The manager is not trusted, so the caller must verify the
 * file. Returns `null` if the file does not exist.
 *
 * @throws {@link SwarmError} `MANAGER_REFUSED` if the manager was given no such files, `MANAGER_UNREACHABLE` and other
 * connection errors.
 */
export async function readMetadata(
  { metadata }: Pick<ManagerLink, 'metadata'>,
  { name, maxBytes, signal }: MetadataFile,
): Promise<Uint8Array | null> {
  const parts: Uint8Array[] = []
  let length = 0
  try {
    const answer = runStreamingCall(signal, (options) =>
      metadata.fetch({ name }, { ...options, timeoutMs: METADATA_FILE_TIMEOUT_MS }),
    )
    for await (const { part } of answer) {
      if (part.length === 0) continue
      parts.push(part.subarray(0, maxBytes + 1 - length))
      length += part.length
      if (length > maxBytes) break
    }
  } catch (error) {
    if (!isUnimplementedError(error)) throw error
    throw new SwarmError(
      'MANAGER_REFUSED',
      'the manager has no operator-signed metadata; send it with trust renew, start it with --trust-public, or name another source',
      { cause: error },
    )
  }
  return parts.length === 0 ? null : new Uint8Array(Buffer.concat(parts))
}
