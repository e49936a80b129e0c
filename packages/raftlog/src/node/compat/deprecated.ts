// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AesGcmParameters} from `leastwise/raftlog/node/parts`. */
  AesGcmParameters,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AgeLibrary} from `leastwise/raftlog/node/parts`. */
  AgeLibrary,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DataKeyCacheOptions} from `leastwise/raftlog/node/parts`. */
  DataKeyCacheOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.KmsWrapperOptions} from `leastwise/raftlog/node/parts`. */
  KmsWrapperOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RepairDirectoryOptions} from `leastwise/raftlog/node/parts`. */
  RepairDirectoryOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ScryptCost} from `leastwise/raftlog/node/parts`. */
  ScryptCost,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SubtleWrapping} from `leastwise/raftlog/node/parts`. */
  SubtleWrapping,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TpmCounterOptions} from `leastwise/raftlog/node/parts`. */
  TpmCounterOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.WebCryptoWrapperOptions} from `leastwise/raftlog/node/parts`. */
  WebCryptoWrapperOptions,
} from '../parts.ts'

export {
  /** @deprecated Import {@link parts.allowWeakScryptCost} from `leastwise/raftlog/node/parts`. */
  allowWeakScryptCost,
} from '../parts.ts'

/** @deprecated Import {@link parts.dataKeyCache} from `leastwise/raftlog/node/parts`. */
export const dataKeyCache: typeof parts.dataKeyCache = parts.dataKeyCache

/** @deprecated Import {@link parts.headFile} from `leastwise/raftlog/node/parts`. */
export const headFile: typeof parts.headFile = parts.headFile

/** @deprecated Import {@link parts.kmsWrapper} from `leastwise/raftlog/node/parts`. */
export const kmsWrapper: typeof parts.kmsWrapper = parts.kmsWrapper

/** @deprecated Import {@link parts.nodeFiles} from `leastwise/raftlog/node/parts`. */
export const nodeFiles: typeof parts.nodeFiles = parts.nodeFiles

/** @deprecated Import {@link parts.repairDirectory} from `leastwise/raftlog/node/parts`. */
export const repairDirectory: typeof parts.repairDirectory = parts.repairDirectory

/** @deprecated Import {@link parts.tpmCounter} from `leastwise/raftlog/node/parts`. */
export const tpmCounter: typeof parts.tpmCounter = parts.tpmCounter

/** @deprecated Import {@link parts.webCryptoWrapper} from `leastwise/raftlog/node/parts`. */
export const webCryptoWrapper: typeof parts.webCryptoWrapper = parts.webCryptoWrapper
