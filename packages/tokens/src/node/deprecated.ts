// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from './parts.ts'

export type { FileFinding } from './parts.ts'
export type { FileLeak } from './parts.ts'
export type { FileScanned } from './parts.ts'
export type { FileUnread } from './parts.ts'
export type { ScanFilesOptions } from './parts.ts'
export type { UnreadReason } from './parts.ts'

/** @deprecated Import it from `leastwise/tokens/node/parts`. */
export const MAX_SCANNED_FILE_BYTES: typeof parts.MAX_SCANNED_FILE_BYTES = parts.MAX_SCANNED_FILE_BYTES

/** @deprecated Import it from `leastwise/tokens/node/parts`. */
export const scanFiles: typeof parts.scanFiles = parts.scanFiles
