// Writes one encrypted file: a header, and then frames. Each frame authenticates the tag of the one before it, so
// nobody without the key can reorder frames, or remove one from the middle.

import { SALT_BYTES } from '@leastwise/raftlog/format/data-key.ts'
import {
  type DecodedHeader,
  encodeHeader,
  type FileHeader,
  fileKeyContext,
  generationOf,
  hasNewGeneration,
} from '@leastwise/raftlog/format/file-header.ts'
import type { AppendHandle } from '@leastwise/raftlog/ports.ts'
import { temporaryName } from './file-names.ts'
import { createFileTail } from './file-tail.ts'
import { type FrameContext, type FrameHead, nonceKeyOf, sealFrame } from './frame.ts'
import type { LogWriter } from './log-context.ts'
import type { SpareFile } from './spare-files.ts'

// Specification: writing of files
// - new files: They are written under the temporary name, synced and renamed, and the directory is synced. So a segment
//   always has its whole header, and a snapshot its whole content. Each opening for writing begins a new segment.
//   After a write, the closing begins an empty one, so that a file with entries can never lack its end.
// - zeros ahead: Up to 1 MiB of zeros can follow the frames of the last segment (this release writes 256 KiB). The next
//   frames overwrite them.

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
   * Flushes the file, and renames it from its temporary name to its final name, or to `finalName`. So the file
   * appears complete or not at all. Resolves when the rename is durable.
   */
  readonly publish: (finalName?: string) => Promise<void>
  /** Closes the file, and removes it unless it was published. */
  readonly discard: () => Promise<void>
  readonly close: () => Promise<void>
}

/** The header fields that the caller chooses for a new file. `createSealedFile` sets the key id, salt and version. */
export type NewFile = Pick<FileHeader, 'kind' | 'sequence' | 'index' | 'term' | 'previous'>

/** Creates a file under its temporary name, or reuses the file `spare`, and writes its header. */
export async function createSealedFile(
  log: LogWriter,
  name: string,
  headerFields: NewFile,
  spare: SpareFile | null = null,
): Promise<SealedFile> {
  const { suite, files, clusterId, logId } = log
  const keyIdText = log.keys.writeKeyId()
  const salt = log.random.bytes(SALT_BYTES)
  // The generation number distinguishes new frames from the old content, and comes from the salt. About one salt in
  // millions gives an unusable generation. The spare file is then emptied instead of overwritten.
  const reusedFile = spare !== null && hasNewGeneration({ salt }, spare.life) ? spare : null
  const oldGeneration = reusedFile?.life ?? null
  const keyId = Uint8Array.from(keyIdText.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16))
  // `over` is the generation of the frames that this file overwrites, and `life` is that of its own frames.
  const header: FileHeader = { ...headerFields, keyId, salt, over: oldGeneration, clusterId, logId }
  const key = await log.keys.fileKey(keyIdText, fileKeyContext(header, suite))
  const encodedHeader = encodeHeader(header, key, suite)
  const headerHash = suite.sha256(encodedHeader.bytes)
  const context: FrameContext = { key, headerHash, life: generationOf(header), nonceKey: nonceKeyOf(key) }

  let tag = encodedHeader.tag
  let sizeBytes = encodedHeader.bytes.length
  let frames = 0
  let lastFrameBytes = 0
  let isSynced = false
  const nameWhileWriting = spare?.name ?? temporaryName(name)
  const handle: AppendHandle =
    reusedFile === null || files.reuse === undefined
      ? await files.create(nameWhileWriting)
      : await files.reuse(nameWhileWriting)
  const tail = createFileTail(handle, reusedFile)
  const sync: AppendHandle['sync'] = async () => {
    await handle.sync()
    isSynced = true
  }
  const discard = async (): Promise<void> => {
    await handle.close()
    await files.remove(nameWhileWriting)
  }
  try {
    await handle.append([encodedHeader.bytes], tail.zerosAfter(sizeBytes))
  } catch (error) {
    await discard().catch(() => undefined)
    throw error
  }
  return {
    name,
    header: { ...header, tag: encodedHeader.tag, lengthBytes: encodedHeader.bytes.length },
    sizeBytes: () => sizeBytes,
    frames: () => frames,
    tag: () => tag,
    write: async (head, body) => {
      const place = { number: frames, previous: tag }
      const frame = sealFrame(context, place, { ...head, bodyBytes: body.length }, body, suite)
      frames += 1
      isSynced = false
      await handle.append(frame.parts, tail.zerosAfter(sizeBytes + frame.lengthBytes))
      tag = new Uint8Array(frame.tag)
      sizeBytes += frame.lengthBytes
      key.release?.(frame.body)
      lastFrameBytes = frame.lengthBytes
    },
    sync,
    fillAhead: () => tail.preallocate(sizeBytes, lastFrameBytes),
    cutAhead: tail.cut,
    publish: async (finalName = name) => {
      if (!isSynced) await sync()
      await files.rename(nameWhileWriting, finalName)
      await files.syncDirectory()
    },
    discard,
    close: handle.close,
  }
}
