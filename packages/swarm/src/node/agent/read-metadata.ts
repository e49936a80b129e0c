import { SwarmError } from '../../errors.ts'
import { isUnimplemented } from '../../wire/answer.ts'
import { type ManagerLink, streamOf } from './manager-link.ts'

/** A manager that takes longer for one file is as good as none, in milliseconds. */
const FILE_TIMEOUT_MS = 60_000

/** What {@link readMetadata} reads. */
export interface MetadataFile {
  readonly name: string
  /** A longer file is cut off behind one byte more. */
  readonly maxBytes: number
  readonly signal: AbortSignal
}

/**
 * Reads a file of what the operators have signed from a manager, who is trusted with nothing; `null` when there is none.
 *
 * @throws {@link SwarmError} `MANAGER_REFUSED` if the manager was given no such files, `MANAGER_UNREACHABLE` and the like.
 */
export async function readMetadata(
  { metadata }: Pick<ManagerLink, 'metadata'>,
  { name, maxBytes, signal }: MetadataFile,
): Promise<Uint8Array | null> {
  const parts: Uint8Array[] = []
  let length = 0
  try {
    const answer = streamOf(signal, (options) => metadata.fetch({ name }, { ...options, timeoutMs: FILE_TIMEOUT_MS }))
    for await (const { part } of answer) {
      if (part.length === 0) continue
      parts.push(part.subarray(0, maxBytes + 1 - length))
      length += part.length
      if (length > maxBytes) break
    }
  } catch (error) {
    if (!isUnimplemented(error)) throw error
    throw new SwarmError(
      'MANAGER_REFUSED',
      'manager has nothing that operators have signed; start it with --trust-public, or name another source',
      { cause: error },
    )
  }
  return parts.length === 0 ? null : new Uint8Array(Buffer.concat(parts))
}
