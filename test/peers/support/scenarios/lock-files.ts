// Opens a journal whose directory has the lock files of running, dead and unknown holders. Between two file operations,
// another process may seem to change these files, and each operation may fail. The trace has all these operations.

import { mkdirSync, readdirSync, readFileSync, readlinkSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { systemError, watchFileCalls } from './file-calls.ts'
import type { Scenario, Stage } from './scenario.ts'

const STEPS = 30
/** Linux gives no process this id. */
const DEAD_PID = 2 ** 22 + 1
const DEAD_SOCKET = 'LOCK.0123456789abcdef.sock'

/** Returns the text of a lock file. Earlier releases wrote fewer fields, and a crash may leave an empty file. */
function drawHolder({ dice }: Stage): string {
  const ownStart = readFileSync('/proc/self/stat', 'utf8').split(') ')[1]!.split(' ')[19]!
  const ownBoot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
  const ownNamespace = readlinkSync('/proc/self/ns/pid')
  const fields = [
    dice.pick([process.pid, process.pid, process.pid, DEAD_PID, DEAD_PID, 0, 'text']),
    dice.pick([ownStart, ownStart, '1', '']),
    dice.pick([ownBoot, ownBoot, ownBoot, 'another-boot', '']),
    dice.pick([DEAD_SOCKET, 'id', 'id']),
    dice.pick([ownNamespace, ownNamespace, ownNamespace, 'pid:[1]', '']),
  ]
  const fieldCount = dice.oneIn(3) ? dice.below(fields.length) : fields.length
  return fields.slice(0, fieldCount).join(' ') + dice.pick(['\n', '\n', ''])
}

function plantLockFile(stage: Stage, path: string): void {
  const roll = stage.dice.below(20)
  rmSync(path, { recursive: true, force: true })
  if (roll === 0) mkdirSync(path)
  else if (roll === 1) writeFileSync(path, ' '.repeat(stage.dice.pick([1024, 1025])))
  else if (roll > 4) writeFileSync(path, drawHolder(stage))
}

const lockFilesIn = (logFolder: string): string[] => readdirSync(logFolder).filter((name) => name.startsWith('LOCK'))

function noteLockFiles({ trace }: Stage, logFolder: string): void {
  const describe = (name: string): string => {
    const path = join(logFolder, name)
    const stats = statSync(path)
    return trace.withNamedIds(`${name} ${stats.mode} ${stats.isFile() ? readFileSync(path, 'utf8') : 'is no file'}`)
  }
  trace.note('lock files', lockFilesIn(logFolder).map(describe).sort())
}

/** Notes the file operations of the lock, and disturbs some of them. */
function disturbLocking(stage: Stage, logFolder: string): Disposable {
  const { dice, trace } = stage
  const lacksSockets = dice.oneIn(3)
  return watchFileCalls((call) => {
    if (!/LOCK|\/proc\//.test(call)) return
    trace.note(trace.withNamedIds(call))
    if (lacksSockets && call.startsWith('chmod')) throw systemError('EPERM')
    if (dice.oneIn(25)) throw systemError(dice.pick(['ENOSPC', 'EIO']))
    if (call.startsWith('open') && dice.oneIn(5)) plantLockFile(stage, join(logFolder, 'LOCK'))
  })
}

async function play(stage: Stage): Promise<void> {
  const { release, dice, trace, directory } = stage
  const logFolder = join(directory, 'log')
  const open = async () => await release.openJournal({ directory, initial: 0, evolve: (sum, add: number) => sum + add })
  await (await open()).close()

  for (let step = 0; step < STEPS; step += 1) {
    if (!dice.oneIn(4)) {
      for (const name of lockFilesIn(logFolder)) rmSync(join(logFolder, name), { recursive: true })
      writeFileSync(join(logFolder, DEAD_SOCKET), '')
      const breakerLevels = dice.pick([0, 0, 0, 1, 2, 5])
      for (let level = 0; level <= breakerLevels; level += 1)
        plantLockFile(stage, join(logFolder, `LOCK${'.break'.repeat(level)}`))
    }
    using _disturbance = disturbLocking(stage, logFolder)
    const journal = await trace.call('open', open, ({ state }) => state)
    noteLockFiles(stage, logFolder)
    if (journal === undefined) continue
    if (dice.oneIn(3)) await (await trace.call('second open', open, ({ state }) => state))?.close()
    await trace.call('close', journal.close)
    noteLockFiles(stage, logFolder)
  }
}

export const LOCK_FILES: Scenario = {
  play,
  seeds: 12,
  cases: ['open returns', 'second open throws', 'another container', 'DIRECTORY_UNSAFE', '.again', 'truncate', 'EIO'],
}
