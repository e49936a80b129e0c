export { LONGEST_TIMER_MS, systemClock } from './clock.ts'
export { systemDigest, systemRandom } from './crypto.ts'
export {
  DURABLE_WRITES_FLAG,
  hasModeBits,
  hasProcFile,
  isFileLocked,
  isWindows,
  keepAlive,
  listenOnPipe,
  lockFile,
  socketAddress,
  syncFile,
  writeDurably,
} from './platform.ts'
export { type OpenFile, replaceAtomically, syncDirectory, systemFileSteps } from './replace-atomically.ts'
export { resetsApart } from './resets-apart.ts'
