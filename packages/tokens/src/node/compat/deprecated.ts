// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FileFinding} from `leastwise/tokens/node/parts`. */
  FileFinding,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FileLeak} from `leastwise/tokens/node/parts`. */
  FileLeak,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FileScanned} from `leastwise/tokens/node/parts`. */
  FileScanned,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FileUnread} from `leastwise/tokens/node/parts`. */
  FileUnread,
} from '../parts.ts'

/** @deprecated Import {@link parts.MAX_SCANNED_FILE_BYTES} from `leastwise/tokens/node/parts`. */
export const MAX_SCANNED_FILE_BYTES: typeof parts.MAX_SCANNED_FILE_BYTES = parts.MAX_SCANNED_FILE_BYTES

export type {
  /** @deprecated Import {@link parts.ScanFilesOptions} from `leastwise/tokens/node/parts`. */
  ScanFilesOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.UnreadReason} from `leastwise/tokens/node/parts`. */
  UnreadReason,
} from '../parts.ts'

/** @deprecated Import {@link parts.scanFiles} from `leastwise/tokens/node/parts`. */
export const scanFiles: typeof parts.scanFiles = parts.scanFiles
