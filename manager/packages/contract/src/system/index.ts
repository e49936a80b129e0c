export {
  type Address,
  formatAddress,
  isUrl,
  parseAddress,
  parseHostAndPort,
  parseManagerUrl,
} from './address.ts'
export { copyOpenOptions } from './copy-options.ts'
export {
  certificateSerialOf,
  loadCredentials,
  loadRecoveryKey,
  saveCredentials,
  saveRecoveryKey,
} from './credentials.ts'
export { prepareDataDirectory, translateFileSystemError } from './data-directory.ts'
export { keepDebuggerShut } from './debugger.ts'
export { formatDuration, parseDuration } from './duration.ts'
export { isFingerprint, keyFingerprint } from './key-fingerprint.ts'
export {
  checkArgument,
  hasExpectedType,
  refuseUndefinedOptions,
  validateOptions,
} from './options.ts'
export { readPrivateFile, syncDirectory, writePrivateFile } from './own-file.ts'
export { formatPrivateKey, parsePrivateKeyFile } from './private-key.ts'
export { openWithRuntimeChecks } from './runtime.ts'
export { createSharedAbortController } from './shared-abort.ts'
export { operatorSocketPath, workerSocketPath } from './socket-paths.ts'
export { type SteadyClock, sleepAndMeasure } from './steady-clock.ts'
export {
  escapeAnswerStrings,
  escapeToOneLine,
  formatStackTrace,
  printAndFlush,
  toTerminalSafeJson,
} from './terminal-escaping.ts'
export { describeInvalidTunnelHeader, parseTunnelOptions } from './tunnel-options.ts'
export { checkJsonText, decodeText, decodeTextFile, extractCredential } from './typed-text.ts'
export { lockDataDirectory } from './volumes/take-directory.ts'
export { warnOnce } from './warn-once.ts'
