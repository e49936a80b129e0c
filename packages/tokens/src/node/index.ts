export { generateUnlockKey, memoryStore, type Store, systemDigest, systemRandom } from '@leastwise/base/node'
export type { ScanFilesOptions } from './extras/leak-scanner/leak-files.ts'
export { MAX_SCANNED_FILE_BYTES, scanFiles } from './extras/leak-scanner/leak-files.ts'
export type {
  FileFinding,
  FileLeak,
  FileScanned,
  FileUnread,
  UnreadReason,
} from './extras/leak-scanner/leak-finding.ts'
export type { CreatedJoinToken, JoinTokenOptions, JoinTokens, JoinTokensOptions } from './open-join-tokens.ts'
export { openJoinTokens } from './open-join-tokens.ts'
