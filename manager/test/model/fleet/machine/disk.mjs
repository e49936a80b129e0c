// The faults of a machine's disk. The files are real.
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

/** The process is killed before its change number `changesUntilKill`. */
export const disk = { isFull: false, changesUntilKill: Infinity }

function beforeChange(needsSpace) {
  disk.changesUntilKill -= 1
  if (disk.changesUntilKill <= 0) process.kill(process.pid, 'SIGKILL')
  if (needsSpace && disk.isFull)
    throw Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC', errno: -28 })
}

function watch(owner, names, needsSpace) {
  for (const name of names) {
    const original = owner[name]
    const watched = function (...given) {
      if (given[0] !== 2) beforeChange(needsSpace) // 2 is the standard error
      return original.apply(this, given)
    }
    owner[name] = name.endsWith('Sync')
      ? watched
      : async function (...given) {
          return await watched.apply(this, given)
        }
  }
}

const handle = await fs.promises.open(process.execPath)
await handle.close()
watch(Object.getPrototypeOf(handle), ['write', 'writev', 'writeFile', 'appendFile'], true)
watch(fs, ['writeSync', 'writevSync', 'writeFileSync', 'appendFileSync'], true)
watch(fs.promises, ['writeFile', 'appendFile'], true)
watch(fs, ['renameSync', 'unlinkSync', 'rmSync', 'linkSync'], false)
watch(fs.promises, ['rename', 'unlink', 'rm', 'link'], false)
syncBuiltinESMExports()
