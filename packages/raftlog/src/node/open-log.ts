import { systemClock, systemRandom } from '@leastwise/base/node'
import { createSealedLog, openSealedLog, type SealedLogParts } from '../files/file-log.ts'
import type { Clock, LogFiles, RandomSource } from '../ports.ts'
import type { SealedLog } from '../sealed-log.ts'
import { nodeCipherSuite } from './cipher-suite.ts'
import { dataKeyCache } from './data-key-cache.ts'
import { loopTurn } from './loop-turn.ts'
import { nodeFiles } from './node-files.ts'

/** Where a log is, whose it is, and what opens it. */
export interface LogOptions
  extends Pick<SealedLogParts, 'clusterId' | 'logId' | 'keys' | 'wrapper' | 'segmentBytes' | 'anchoring'> {
  /** Directory of the log alone; its parent must exist when the log is created. */
  readonly directory: string
  readonly random?: RandomSource
  readonly clock?: Clock
  /** In place of the directory, for tests and other media. */
  readonly files?: LogFiles
  /**
   * How long a data key stays in memory before it is unwrapped again. Default: 10 minutes. The value must be at least
   * 1.
   */
  readonly keyMaxAgeMs?: number
}

const KEY_MAX_AGE_MS = 10 * 60 * 1000
// The current key, the pending one, and no other.
const MAX_KEYS = 2

/** The parts of a log in a directory. */
export const logParts = (options: LogOptions): SealedLogParts => ({
  ...options,
  files: options.files ?? nodeFiles(options.directory),
  suite: nodeCipherSuite,
  random: options.random ?? systemRandom,
  cache: dataKeyCache({
    maxKeys: MAX_KEYS,
    maxAgeMs: options.keyMaxAgeMs ?? KEY_MAX_AGE_MS,
    clock: options.clock ?? systemClock,
  }),
  turn: loopTurn,
})

/**
 * Creates an empty log in a directory and opens it. If it was cut short, repeat it: keys already kept are never replaced.
 *
 * @throws RaftLogError `LOG_EXISTS`, `LOG_BUSY`, `DIRECTORY_UNSAFE`, `DIRECTORY_UNWRITABLE`, `DISK_FULL`, `KEEPER_PUBLIC`,
 * `KEYS_LOCKED`, `KEYS_WRONG`, `KEYS_MALFORMED`; with an anchor also `ROLLED_BACK` and the `ANCHOR_` codes.
 */
export const createLog = async (options: LogOptions): Promise<SealedLog> => await createSealedLog(logParts(options))

/**
 * Opens the log in a directory: verifies everything after the newest snapshot, and cuts off an unfinished last write.
 *
 * @throws RaftLogError `LOG_MISSING`, `LOG_BUSY`, `LOG_FOREIGN`, `LOG_GAP`, `KEYS_LOCKED`, `KEYS_WRONG`, `KEYS_MALFORMED`,
 * `DIRECTORY_UNSAFE`, `DIRECTORY_UNWRITABLE`, or a `RECORD_` code that says what kind of damage there is; with an anchor
 * also `ROLLED_BACK` and the `ANCHOR_` codes.
 */
export const openLog = async (options: LogOptions): Promise<SealedLog> => await openSealedLog(logParts(options))
