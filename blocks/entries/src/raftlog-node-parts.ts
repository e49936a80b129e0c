// The names of `index.ts`, and the lower parts for applications that keep their own state.

export type { AesGcmParameters, SubtleWrapping, WebCryptoWrapperOptions } from '../extras/key-wrappers/web-crypto.ts'
export { nodeFiles } from './disk/node-files.ts'
export { headFile } from './extras/anchors/head-file.ts'
export { type TpmCounterOptions, tpmCounter } from './extras/anchors/tpm-counter.ts'
export type { AgeLibrary } from './extras/backup/age.ts'
export { type KmsWrapperOptions, kmsWrapper } from './extras/key-wrappers/kms-v2.ts'
export { allowWeakScryptCost, type ScryptCost } from './extras/key-wrappers/passphrase.ts'
export { webCryptoWrapper } from './extras/key-wrappers/web-crypto.ts'
export { type RepairDirectoryOptions, repairDirectory } from './extras/repair/repair-directory.ts'
export * from './index.ts'
