export { keepDebuggerShut } from './debugger.ts'
export {
  certificateSerialOf,
  loadCredentials,
  loadRecoveryKey,
  saveCredentials,
  saveRecoveryKey,
} from './files/credentials.ts'
export { prepareDataDirectory, translateFileSystemError } from './files/data-directory.ts'
export { readPrivateFile, syncDirectory, writePrivateFile } from './files/own-file.ts'
export { formatPrivateKey, parsePrivateKeyFile } from './files/private-key.ts'
export { checkJsonText, decodeText, decodeTextFile, extractCredential } from './files/typed-text.ts'
export { isFingerprint, keyFingerprint } from './key-fingerprint.ts'
export {
  type Address,
  formatAddress,
  isUrl,
  parseAddress,
  parseHostAndPort,
  parseManagerUrl,
} from './options/address.ts'
export { copyOpenOptions } from './options/copy-options.ts'
export { formatDuration, parseDuration } from './options/duration.ts'
export {
  checkArgument,
  hasExpectedType,
  refuseUndefinedOptions,
  validateOptions,
} from './options/options.ts'
export { describeInvalidTunnelHeader, parseTunnelOptions } from './options/tunnel-options.ts'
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
export { lockDataDirectory } from './volumes/take-directory.ts'
export { warnOnce } from './warn-once.ts'
