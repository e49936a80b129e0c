import { formatHex } from '@leastwise/base'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import {
  type DecodedHeader,
  decodeHeader,
  FILE_KIND,
  fileKeyContext,
  generationOf,
  MAX_HEADER_BYTES,
  verifyHeader,
} from '@leastwise/raftlog/format/file-header.ts'
import type { CipherSuite, LogFiles, RandomSource, ReadHandle } from '@leastwise/raftlog/ports.ts'
import type { FileKeys, LogKeys } from '../keys/log-keys.ts'
import { type FrameContext, nonceKeyOf } from './frame.ts'

/** The ports, keys and ids that all parts of one open log share. */
export interface LogContext {
  readonly files: LogFiles
  readonly suite: CipherSuite
  readonly random: RandomSource
  readonly keys: LogKeys
  readonly clusterId: string
  readonly logId: string
}

/** The context for writing files. `keys` are the log's current keys, or the next data key during a rotation. */
export type LogWriter = Omit<LogContext, 'keys'> & { readonly keys: FileKeys }

/** An open file whose header is authenticated. `frames` has the key that decrypts its frames. */
export interface ProvenFile {
  readonly name: string
  readonly handle: ReadHandle
  readonly header: DecodedHeader
  readonly frames: FrameContext
}

/**
 * Reads and authenticates the header of a file, and checks that the file belongs to this cluster and log. The result
 * includes the file's key and the hash of the header, which binds each frame to this file.
 */
export async function proveHeader(
  log: LogContext,
  handle: ReadHandle,
  name: string,
): Promise<Omit<ProvenFile, 'handle'>> {
  const bytes = await handle.read(0, MAX_HEADER_BYTES)
  const header = decodeHeader(bytes, name, log.suite)
  if (header.clusterId !== log.clusterId || header.logId !== log.logId) {
    throw new RaftLogError(
      'LOG_FOREIGN',
      'the file belongs to another cluster or log; give the directory of this log',
      {
        place: { file: name, offset: 0 },
      },
    )
  }
  const key = await log.keys.fileKey(formatHex(header.keyId), fileKeyContext(header, log.suite))
  verifyHeader(header, name, key)
  const headerHash = log.suite.sha256(bytes.subarray(0, header.lengthBytes))
  const nonces = header.isCounted === true ? {} : { nonceKey: nonceKeyOf(key) }
  return { name, header, frames: { key, headerHash, life: generationOf(header), ...nonces } }
}

/**
 * Checks that the kind and number in a file's header match the file's name. An authentic file under another file's name
 * is treated as forged.
 */
export function checkPlace(
  file: string,
  { kind, index, sequence }: DecodedHeader,
  named: { readonly kind: 'segment' | 'snapshot'; readonly number: bigint },
): void {
  const isSnapshot = kind === FILE_KIND.snapshot
  if (isSnapshot === (named.kind === 'snapshot') && (isSnapshot ? index : sequence) === named.number) return
  const message = 'the name of a log file does not match its header; restore the directory'
  throw new RaftLogError('RECORD_NOT_AUTHENTIC', message, { place: { file, offset: 0 } })
}

/**
 * Opens a file, authenticates its header and checks its name. Returns null if the file does not exist. The caller
 * closes the handle.
 */
export async function openProven(
  log: LogContext,
  name: string,
  kind: 'segment' | 'snapshot',
  number: bigint,
): Promise<ProvenFile | null> {
  const handle = await log.files.open(name)
  if (handle === null) return null
  try {
    const proven = await proveHeader(log, handle, name)
    checkPlace(name, proven.header, { kind, number })
    return { ...proven, handle }
  } catch (error) {
    await handle.close()
    throw error
  }
}
