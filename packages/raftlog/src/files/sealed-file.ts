import { RaftLogError } from '../errors.ts'
import { SALT_BYTES } from '../format/data-key.ts'
import {
  type DecodedHeader,
  encodeHeader,
  type FileHeader,
  fileKeyContext,
  generationOf,
  hasNewGeneration,
} from '../format/file-header.ts'
import { temporaryName } from '../format/file-names.ts'
import { FRAME_HEAD_BYTES, type FrameContext, type FrameHead, nonceKeyOf, sealFrame } from '../format/frame.ts'
import type { AppendHandle } from '../ports.ts'
import type { LogWriter } from './log-context.ts'
import type { SpareFile } from './spare-files.ts'

// Table (writing of files):
// - new files | They are written under the temporary name, synced and renamed, and the directory is synced. So a
//   segment always has its whole header, and a snapshot its whole content. Each opening for writing begins a new
//   segment.
// - zeros ahead | Up to 1 MiB of zeros can follow the frames of the last segment (this release writes 256 KiB). The
//   next frames overwrite them.

/**
 * An encrypted file that is being written. Its random salt gives it a key of its own. Once closed, it is never appended
 * to again.
 */
export interface SealedFile {
  readonly name: string
  readonly header: DecodedHeader
  readonly sizeBytes: () => number
  readonly frames: () => number
  readonly tag: () => Uint8Array<ArrayBuffer>
  /** Encrypts and appends one frame. The frame is durable after {@link SealedFile.sync}. */
  readonly write: (head: Omit<FrameHead, 'bodyBytes'>, body: Uint8Array) => Promise<void>
  readonly sync: AppendHandle['sync']
  /**
   * Preallocates zeros after the last frame, which makes later flushes faster. It does so only if the preallocated
   * space is used up, and the last frame was small enough to benefit.
   */
  readonly fillAhead: () => Promise<void>
  /**
   * Truncates the file after its last frame, and makes the file durable. Returns false, and does nothing, if no
   * preallocated or old bytes follow that frame.
   */
  readonly cutAhead: () => Promise<boolean>
  /**
   * Flushes the file, and renames it from its temporary name to its final name, or to `as`. So the file appears
   * complete or not at all. Resolves when the rename is durable.
   */
  readonly publish: (as?: string) => Promise<void>
  /** Closes the file, and removes it unless it was published. */
  readonly discard: () => Promise<void>
  readonly close: () => Promise<void>
}

/** The header fields that the caller chooses for a new file. `createSealedFile` sets the key id, salt and version. */
export type NewFile = Pick<FileHeader, 'kind' | 'sequence' | 'index' | 'term' | 'previous'>

// Preallocation is worthwhile only if one step has room for this many frames. With fewer, writing the zeros costs about
// as much as it saves.
const FRAMES_A_STEP = 16

/**
 * Returns how many zeros to write after a frame that ends at `end`, in a reused file whose old content ends at
 * `bottom`. The zeros cover one frame head, so that old content is not mistaken for an unfinished frame. They continue
 * to the end of the block, because a partial write of a block would make the system read it first.
 */
const zerosBehind = (end: number, bottom: number, blockBytes: number): number => {
  const until = Math.ceil((end + FRAME_HEAD_BYTES) / blockBytes) * blockBytes
  return Math.max(0, Math.min(until, bottom) - end)
}

/** Creates a file under its temporary name, or reuses the file `spare`, and writes its header. */
export async function createSealedFile(
  log: LogWriter,
  name: string,
  wanted: NewFile,
  spare: SpareFile | null = null,
): Promise<SealedFile> {
  const { suite, files, clusterId, logId } = log
  const keyIdText = log.keys.writeKeyId()
  const salt = log.random.bytes(SALT_BYTES)
  // The generation number distinguishes new frames from the old content, and comes from the salt. About one salt in
  // millions gives an unusable generation. The spare file is then emptied instead of overwritten.
  const below = spare !== null && hasNewGeneration({ salt }, spare.life) ? spare : null
  const over = below?.life ?? null
  const keyId = Uint8Array.from(keyIdText.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16))
  const header: FileHeader = { ...wanted, keyId, salt, over, clusterId, logId }
  const key = await log.keys.fileKey(keyIdText, fileKeyContext(header, suite))
  const encoded = encodeHeader(header, key, suite)
  const headerHash = suite.sha256(encoded.bytes)
  const context: FrameContext = { key, headerHash, life: generationOf(header), nonceKey: nonceKeyOf(key) }

  let tag = encoded.tag
  let sizeBytes = encoded.bytes.length
  let frames = 0
  let lastFrameBytes = 0
  // `bottom` is the end of the old content. `reach` is the end of the old content or of the preallocated zeros.
  let bottom = below?.sizeBytes ?? 0
  let reach = bottom
  let mayFill = true
  let isAhead = below !== null
  let isSynced = false
  const temporary = spare?.name ?? temporaryName(name)
  const handle: AppendHandle =
    below === null || files.reuse === undefined ? await files.create(temporary) : await files.reuse(temporary)
  const blockBytes = handle.ahead?.blockBytes ?? 1
  const sync: AppendHandle['sync'] = async () => {
    await handle.sync()
    isSynced = true
  }
  const discard = async (): Promise<void> => {
    await handle.close()
    await files.remove(temporary)
  }
  try {
    await handle.append([encoded.bytes], zerosBehind(sizeBytes, bottom, blockBytes))
  } catch (error) {
    await discard().catch(() => undefined)
    throw error
  }
  return {
    name,
    header: { ...header, tag: encoded.tag, lengthBytes: encoded.bytes.length },
    sizeBytes: () => sizeBytes,
    frames: () => frames,
    tag: () => tag,
    write: async (head, body) => {
      const sealed = sealFrame(
        context,
        { number: frames, previous: tag },
        { ...head, bodyBytes: body.length },
        body,
        suite,
      )
      frames += 1
      isSynced = false
      await handle.append(sealed.parts, zerosBehind(sizeBytes + sealed.lengthBytes, bottom, blockBytes))
      tag = new Uint8Array(sealed.tag)
      sizeBytes += sealed.lengthBytes
      key.release?.(sealed.body)
      lastFrameBytes = sealed.lengthBytes
    },
    sync,
    fillAhead: async () => {
      const { ahead } = handle
      if (ahead === undefined || !mayFill || reach - sizeBytes >= lastFrameBytes) return
      if (lastFrameBytes * FRAMES_A_STEP > ahead.stepBytes) return
      isAhead = true
      try {
        await ahead.fill()
        reach = Math.max(reach, sizeBytes + ahead.stepBytes)
      } catch (error) {
        // Preallocation is optional, and the disk may still have room for entries. So a full disk does not stop the log
        // here.
        if (!(error instanceof RaftLogError && error.code === 'DISK_FULL')) throw error
        mayFill = false
      }
    },
    cutAhead: async () => {
      if (handle.ahead === undefined || !isAhead) return false
      await handle.ahead.cut()
      isAhead = false
      bottom = 0
      reach = 0
      return true
    },
    publish: async (as = name) => {
      if (!isSynced) await sync()
      await files.rename(temporary, as)
      await files.syncDirectory()
    },
    discard,
    close: handle.close,
  }
}
