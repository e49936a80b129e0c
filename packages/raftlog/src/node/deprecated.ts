// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from './parts.ts'

export type { AesGcmParameters } from './parts.ts'
export type { AgeLibrary } from './parts.ts'
export type { AgeWrapperOptions } from './parts.ts'
export type { DataKeyCacheOptions } from './parts.ts'
export type { KmsWrapperOptions } from './parts.ts'
export type { RepairDirectoryOptions } from './parts.ts'
export type { ScryptCost } from './parts.ts'
export type { SubtleWrapping } from './parts.ts'
export type { TpmCounterOptions } from './parts.ts'
export type { WebCryptoWrapperOptions } from './parts.ts'

/** @deprecated Import it from `leastwise/raftlog/node/parts`. */
export const ageWrapper: typeof parts.ageWrapper = parts.ageWrapper

export {
  /** @deprecated Import it from `leastwise/raftlog/node/parts`. */
  allowWeakScryptCost,
} from './parts.ts'

/** @deprecated Import it from `leastwise/raftlog/node/parts`. */
export const dataKeyCache: typeof parts.dataKeyCache = parts.dataKeyCache

/** @deprecated Import it from `leastwise/raftlog/node/parts`. */
export const fileAnchor: typeof parts.fileAnchor = parts.fileAnchor

/** @deprecated Import it from `leastwise/raftlog/node/parts`. */
export const headFile: typeof parts.headFile = parts.headFile

/** @deprecated Import it from `leastwise/raftlog/node/parts`. */
export const kmsWrapper: typeof parts.kmsWrapper = parts.kmsWrapper

/** @deprecated Import it from `leastwise/raftlog/node/parts`. */
export const nodeFiles: typeof parts.nodeFiles = parts.nodeFiles

/** @deprecated Import it from `leastwise/raftlog/node/parts`. */
export const repairDirectory: typeof parts.repairDirectory = parts.repairDirectory

/** @deprecated Import it from `leastwise/raftlog/node/parts`. */
export const tpmCounter: typeof parts.tpmCounter = parts.tpmCounter

/** @deprecated Import it from `leastwise/raftlog/node/parts`. */
export const webCryptoWrapper: typeof parts.webCryptoWrapper = parts.webCryptoWrapper
