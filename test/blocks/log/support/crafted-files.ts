import type { FrameHead } from 'leastwise/raftlog/parts'
import { segmentName, snapshotName } from '../../../../blocks/log/src/files/file-names.ts'
import { FRAME_TYPE } from '../../../../blocks/log/src/files/frame.ts'
import type { LogContext } from '../../../../blocks/log/src/files/log-context.ts'
import { createSealedFile, type NewFile, type SealedFile } from '../../../../blocks/log/src/files/sealed-file.ts'
import { createLogKeys } from '../../../../blocks/log/src/keys/log-keys.ts'
import { FILE_KIND } from '../../../../packages/raftlog/src/format/file-header.ts'
import { type CrashDisk, crashDisk } from './crash-disk.ts'
import { partsOn } from './log-support.ts'

/** A frame before it is encrypted. */
export interface Frame extends Omit<FrameHead, 'bodyBytes'> {
  readonly body: Uint8Array
}

/** A log with keys and without files. It writes authentic files with any content, even one that breaks the format. */
export interface CraftedLog {
  readonly disk: CrashDisk
  readonly context: LogContext
  /** Writes and publishes a file. The fields of the header default to those of the first segment. */
  readonly write: (header: Partial<NewFile>, frames: readonly Frame[]) => Promise<SealedFile>
}

export const FIRST_SEGMENT: NewFile = {
  kind: FILE_KIND.segment,
  sequence: 1n,
  index: 1n,
  term: 0n,
  previous: new Uint8Array(16),
}

/** Returns a valid frame with the entry `a` at index 1 and term 1, except for `changes`. */
export const frame = (changes: Partial<Frame> = {}): Frame => ({
  type: FRAME_TYPE.entries,
  count: 1,
  index: 1n,
  term: 1n,
  body: Uint8Array.of(0, 0, 0, 1, 0x61),
  ...changes,
})

export async function craftedLog(disk: CrashDisk = crashDisk()): Promise<CraftedLog> {
  const parts = partsOn(disk)
  const { files, suite, random, clusterId, logId, wrapper, cache } = parts
  const keys = await createLogKeys({ store: disk.keys, wrapper, cache, random, suite, owner: { clusterId, logId } })
  const context = { files, suite, random, keys, clusterId, logId }
  return {
    disk,
    context,
    write: async (changes, frames) => {
      const header = { ...FIRST_SEGMENT, ...changes }
      const name = header.kind === FILE_KIND.snapshot ? snapshotName(header.index) : segmentName(header.sequence)
      const file = await createSealedFile(context, name, header)
      for (const { body, ...head } of frames) await file.write(head, body)
      await file.publish()
      await file.close()
      return file
    },
  }
}
