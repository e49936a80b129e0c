import { formatHex } from '@leastwise/base'
import { RaftLogError } from '../errors.ts'
import {
  type DecodedHeader,
  decodeHeader,
  FILE_KIND,
  fileKeyContext,
  generationOf,
  MAX_HEADER_BYTES,
  verifyHeader,
} from '../format/file-header.ts'
import { type FrameContext, nonceKeyOf } from '../format/frame.ts'
import type { FileKeys, LogKeys } from '../keys/log-keys.ts'
import type { CipherSuite, LogFiles, RandomSource, ReadHandle } from '../ports.ts'

/** What every part of one open log works with. */
export interface LogContext {
  readonly files: LogFiles
  readonly suite: CipherSuite
  readonly random: RandomSource
  readonly keys: LogKeys
  readonly clusterId: string
  readonly logId: string
}

/** What files are written with: the keys of the log, or the one that is to follow them. */
export type LogWriter = Omit<LogContext, 'keys'> & { readonly keys: FileKeys }

/** An open file whose header has been proven, with its key. */
export interface ProvenFile {
  readonly name: string
  readonly handle: ReadHandle
  readonly header: DecodedHeader
  readonly frames: FrameContext
}

/** The hash that ties each frame to the header of its file. */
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
      'the file belongs to another cluster or log; give the directory of this one',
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

/** A genuine file under the name of another one is as good as forged. */
export function checkPlace(
  file: string,
  { kind, index, sequence }: DecodedHeader,
  named: { readonly kind: 'segment' | 'snapshot'; readonly number: bigint },
): void {
  const isSnapshot = kind === FILE_KIND.snapshot
  if (isSnapshot === (named.kind === 'snapshot') && (isSnapshot ? index : sequence) === named.number) return
  const message = 'file stands under a name that is not its own; restore the directory'
  throw new RaftLogError('RECORD_NOT_AUTHENTIC', message, { place: { file, offset: 0 } })
}

/** Opens a file and proves its header; null if there is no such file. The caller closes the handle. */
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
