// The entry points of an encrypted log on Node. They only supply the disk, the cryptography and the clock. The checks
// of an opening are in `file-log.ts`.

import { limit, OBJECT, optional, type Rules, readOptions, STRING } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'
import { ANY_NUMBER, CLOCK, FILES, KEYS, RANDOM, WRAPPER } from '@leastwise/raftlog/port-rules.ts'
import type { Clock, LogFiles, RandomSource } from '@leastwise/raftlog/ports.ts'
import { describeUnfitPlace } from '@leastwise/storage/directory/replaced-places.ts'
import { nodeFiles } from '../disk/node-files.ts'
import { dataKeyCache } from '../keys/node/data-key-cache.ts'
import { patientKeyStore } from '../keys/node/patient-key-store.ts'
import { createSealedLog, openSealedLog, type SealedLogParts } from '../log/file-log.ts'

/** Options of {@link createLog} and {@link openLog}: the log's directory, ids and keys. */
export interface LogOptions
  extends Pick<SealedLogParts, 'clusterId' | 'logId' | 'keys' | 'wrapper' | 'segmentBytes' | 'anchoring'> {
  /** A directory that holds only this log. Its parent must exist when the log is created. */
  readonly directory: string
  /** A source of random bytes for tests. The default is that of the system. */
  readonly random?: RandomSource
  /** A clock for tests. The default is the system's clock. */
  readonly clock?: Clock
  /** Storage to use instead of `directory`, for tests or other media. */
  readonly files?: LogFiles
  /**
   * How long the decrypted data key is cached before it is unwrapped again, in milliseconds. The minimum is 1, and the
   * default is 10 minutes.
   */
  readonly keyMaxAgeMs?: number
}

export const LOG_OPTIONS: Rules<LogOptions> = {
  clusterId: STRING,
  logId: STRING,
  keys: KEYS,
  wrapper: WRAPPER,
  segmentBytes: optional(ANY_NUMBER),
  anchoring: limit(OBJECT),
  directory: optional(STRING),
  random: optional(RANDOM),
  clock: optional(CLOCK),
  files: optional(FILES),
  keyMaxAgeMs: optional(ANY_NUMBER),
}

const KEY_MAX_AGE_MS = 10 * 60 * 1000
// The cache needs room only for the current data key and the pending data key.
const MAX_KEYS = 2

/** Resolves in the next turn of the event loop, after the callbacks that are ready now have run. */
const loopTurn = async (): Promise<void> => {
  await new Promise<void>((resolve) => {
    setImmediate(resolve)
  })
}

/** Completes the options of a log with Node's file system, cryptography, clock and random source. */
export function logParts(options: LogOptions): SealedLogParts {
  const { directory, clock = systemClock, keyMaxAgeMs = KEY_MAX_AGE_MS, ...parts } = options
  return {
    ...parts,
    // An application's key store may lag behind its own writes, so the first read after a save is repeated for a while.
    keys: patientKeyStore(options.keys),
    files: options.files ?? nodeFiles(directory),
    suite: nodeCipherSuite,
    random: options.random ?? systemRandom,
    cache: dataKeyCache({ maxKeys: MAX_KEYS, maxAgeMs: keyMaxAgeMs, clock }),
    turn: loopTurn,
  }
}

/** Call it before the directory of a log is created. */
export function refuseUnfitPlace({ files, directory }: LogOptions): void {
  const problem = files === undefined ? describeUnfitPlace(directory) : null
  if (problem !== null) throw new RaftLogError('DATA_DIRECTORY_MISSING', problem)
}

/**
 * Creates an empty encrypted log in a directory, and opens it. If an earlier call was interrupted, call it again: keys
 * that are already stored are reused, and never replaced.
 *
 * @throws RaftLogError `LOG_EXISTS`, `LOG_BUSY`, `DIRECTORY_UNSAFE`, `DIRECTORY_UNWRITABLE`, `DISK_FULL`,
 *   `DATA_DIRECTORY_MISSING`, `KEEPER_PUBLIC`, `KEYS_LOCKED`, `KEYS_WRONG`, `KEYS_MALFORMED`; with an anchor also
 *   `ROLLED_BACK` and the `ANCHOR_` codes.
 *
 * @example
 * ```ts
 * import { unlockKeyWrapper } from 'leastwise/raftlog'
 * import { createLog, fileKeyStore, openLog, systemRandom } from 'leastwise/raftlog/node'
 *
 * const unlockKey = systemRandom.bytes(32) // Store it safely: the log does not open without it.
 * const options = {
 *   directory: 'log',
 *   clusterId: 'my-cluster',
 *   logId: 'node-1',
 *   keys: fileKeyStore('keys'),
 *   wrapper: unlockKeyWrapper(unlockKey, systemRandom),
 * }
 * const log = await createLog(options)
 * const { first } = await log.append([new TextEncoder().encode('hello')])
 * await log.close()
 *
 * const reopened = await openLog(options)
 * const entry = await reopened.entry(first)
 * assert.equal(new TextDecoder().decode(entry?.data), 'hello')
 * await reopened.close()
 * ```
 */
export async function createLog(options: LogOptions): Promise<SealedLog> {
  const settings = readOptions('createLog', options, LOG_OPTIONS)
  refuseUnfitPlace(settings)
  return await createSealedLog(logParts(settings))
}

/**
 * Opens the existing encrypted log in a directory. It verifies everything after the newest snapshot, and truncates a
 * last write that a crash has interrupted.
 *
 * @throws RaftLogError `LOG_MISSING`, `LOG_BUSY`, `LOG_FOREIGN`, `LOG_GAP`, `KEYS_LOCKED`, `KEYS_WRONG`,
 *   `KEYS_MALFORMED`, `DIRECTORY_UNSAFE`, `DIRECTORY_UNWRITABLE`, or a `RECORD_` code that says what kind of damage
 *   there is; with an anchor also `ROLLED_BACK` and the `ANCHOR_` codes.
 *
 * @example
 * ```ts
 * import { clearWrapper } from 'leastwise/raftlog'
 * import { createLog, decodeEvent, encodeEvent, fileKeyStore, openLog } from 'leastwise/raftlog/node'
 *
 * const keys = fileKeyStore('keys')
 * const options = { directory: 'log', clusterId: 'my-cluster', logId: 'node-1', keys, wrapper: clearWrapper }
 * const created = await createLog(options)
 * await created.append([encodeEvent('one'), encodeEvent('two')])
 * await created.close()
 *
 * await using log = await openLog(options) // at the next start
 * const events: unknown[] = []
 * for await (const { data } of log.entries({ from: log.firstIndex })) events.push(decodeEvent(data))
 * assert.deepEqual(events, ['one', 'two'])
 * ```
 */
export const openLog = async (options: LogOptions): Promise<SealedLog> =>
  await openSealedLog(logParts(readOptions('openLog', options, LOG_OPTIONS)))
