// Repairs a damaged log into a new directory. It never changes the damaged one.

import { randomBytes } from 'node:crypto'
import { realpath, rename, rm } from 'node:fs/promises'
import { basename, dirname, join, resolve, sep } from 'node:path'
import { copyArgument, type Rules, readOptions, STRING } from '@leastwise/base'
import { syncDirectory } from '@leastwise/base/node/replace-atomically.ts'
import { nodeFiles } from '@leastwise/log/disk/node-files.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'
import { guarded } from '@leastwise/raftlog/node/system-error.ts'
import { SIGNAL } from '@leastwise/raftlog/port-rules.ts'
import type { LogFiles } from '@leastwise/raftlog/ports.ts'
import { type RepairParts, type RepairReport, repairLog } from '../repair-log.ts'
import { VERIFY_PARTS } from '../verify-log.ts'

/** Options of {@link repairDirectory}. */
export interface RepairDirectoryOptions extends Omit<RepairParts, 'files' | 'target' | 'salvage' | 'suite'> {
  /** The directory of the damaged log. The log is not changed. */
  readonly directory: string
  /** The directory for the repaired log. It must be empty or not exist. Its parent must exist. */
  readonly out: string
  /** The directory for intact entries that come after a gap. It must be empty or not exist. Its parent must exist. */
  readonly salvage: string
}

const REPAIR_OPTIONS: Rules<RepairDirectoryOptions> = {
  directory: STRING,
  out: STRING,
  salvage: STRING,
  clusterId: VERIFY_PARTS.clusterId,
  logId: VERIFY_PARTS.logId,
  keys: VERIFY_PARTS.keys,
  lock: VERIFY_PARTS.lock,
  signal: SIGNAL,
}

/** Resolves the symbolic links in a path, even if the last parts of the path do not exist yet. */
async function realPath(path: string): Promise<string> {
  const whole = resolve(path)
  try {
    return await realpath(whole)
  } catch {
    const above = dirname(whole)
    return above === whole ? whole : join(await realPath(above), basename(whole))
  }
}

/** A temporary directory that gets its final name when its content is complete. */
interface Unfinished {
  readonly files: LogFiles
  readonly publish: () => Promise<void>
  readonly discard: () => Promise<void>
}

async function unfinished(path: string): Promise<Unfinished> {
  const wanted = resolve(path)
  const taken = nodeFiles(wanted)
  if ((await taken.enter({ create: false })) && (await taken.list()).length > 0) {
    throw new RaftLogError('LOG_EXISTS', 'directory for the result is not empty; give a new one')
  }
  const temporary = `${wanted}.unfinished-${randomBytes(8).toString('hex')}`
  return {
    files: nodeFiles(temporary),
    publish: async () => {
      await guarded(async () => {
        await rename(temporary, wanted)
        await syncDirectory(dirname(wanted))
      })
    },
    discard: async () => {
      await guarded(async () => {
        await rm(temporary, { recursive: true, force: true })
      })
    },
  }
}

/**
 * Repairs a damaged log on disk, and writes the result to another directory. See {@link repairLog} for what can be
 * repaired.
 *
 * The new directories get their names only when they are complete and verified, first `salvage` and then `out`. An
 * interrupted repair leaves directories whose names end with `.unfinished-` and 16 hex digits. You can remove them.
 *
 * @throws {@link RaftLogError} as {@link repairLog}.
 * @throws RangeError if two of the three directories are the same, or if one is inside another.
 */
export async function repairDirectory(options: RepairDirectoryOptions): Promise<RepairReport> {
  const { directory, out, salvage, ...parts } = readOptions('repairDirectory', copyArgument(options), REPAIR_OPTIONS)
  const paths = await Promise.all([directory, out, salvage].map(realPath))
  if (paths.some((one, at) => paths.some((other, nth) => nth !== at && `${one}${sep}`.startsWith(`${other}${sep}`)))) {
    throw new RangeError('log, result and salvage must be three directories, none of them in another one')
  }
  const target = await unfinished(out)
  const rest = await unfinished(salvage)
  try {
    const report = await repairLog({
      ...parts,
      files: nodeFiles(directory),
      target: target.files,
      salvage: rest.files,
      suite: nodeCipherSuite,
    })
    // The salvage goes first. So whenever the repaired log exists, the entries that it lacks are saved too.
    if (report.salvaged.length > 0) await rest.publish()
    if (report.log !== null) await target.publish()
    return report
  } finally {
    // For a published directory, `discard` does nothing, because the temporary name no longer exists.
    await target.discard()
    await rest.discard()
  }
}
