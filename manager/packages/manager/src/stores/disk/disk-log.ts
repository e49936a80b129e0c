import { type Anchoring, acceptRolledBackLog } from '@leastwise/log/anchor/anchoring.ts'
import type { DerivedKeyWrapper } from '@leastwise/log/keys/derived-wrapper.ts'
import { type LogOptions, openLog } from '@leastwise/log/open/open-log.ts'
import { openReopenableLog, type ReopenableLog } from '@leastwise/log/open/reopenable-log.ts'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import { rethrowWithRollbackHint } from '../../founding/rollback-refusal.ts'
import type { ManagerKeys } from '../../keys/manager-keys.ts'

/** Options of {@link openDiskLog}. */
export interface DiskLogOptions extends Pick<LogOptions, 'clusterId' | 'directory' | 'logId'> {
  readonly keys: ManagerKeys
  /** The wrapper of the unlock key, or null. It wipes that key once the key file is encrypted again. */
  readonly wrapper: DerivedKeyWrapper | null
  readonly anchoring: Anchoring | null
  /** If true, a log on a full disk is opened for reading. */
  readonly mayOpenForReading: boolean
}

/** Opens the log in a manager's directory. */
export async function openDiskLog(options: DiskLogOptions): Promise<ReopenableLog> {
  const { directory, clusterId, logId, keys, anchoring } = options
  let unlocking = options.wrapper
  const optionsWith = (anchored: Anchoring | null): LogOptions => ({
    directory,
    clusterId,
    logId,
    keys: keys.keyStore,
    wrapper: keys.wrapper(),
    ...(anchored === null ? {} : { anchoring: anchored }),
  })
  const openForWriting = async (anchored: Anchoring | null): Promise<SealedLog> => {
    const log = await openLog(optionsWith(anchored))
    try {
      // One write encrypts the whole key file again, with a derived key that is used for nothing else.
      if (unlocking !== null) await log.rewrap(unlocking)
    } catch (error) {
      await log.close().catch(() => undefined)
      throw error
    }
    unlocking?.forget()
    unlocking = null
    return log
  }

  // An operator accepts a rollback for one start, and not for a later opening.
  const { [acceptRolledBackLog]: accepted, ...rest } = anchoring ?? {}
  const strict = anchoring === null ? null : { ...rest, anchor: anchoring.anchor }
  return await openReopenableLog({
    options: () => optionsWith(strict),
    openForWriting: async (isFirst) => await openForWriting(isFirst ? anchoring : strict),
    mayOpenForReading: options.mayOpenForReading && accepted === undefined,
  }).catch(rethrowWithRollbackHint)
}
