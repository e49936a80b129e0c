// The names of `index.ts`, and the lower parts for applications that keep their own state.

export { type RepairDirectoryOptions, repairDirectory } from '@leastwise/commands/log/node/repair-directory.ts'
export { type KmsWrapperOptions, kmsWrapper } from '@leastwise/external/kms/node/kms-v2.ts'
export { headFile } from '@leastwise/log/anchor/node/head-file.ts'
export { type TpmCounterOptions, tpmCounter } from '@leastwise/log/anchor/node/tpm-counter.ts'
export type { AgeLibrary } from '@leastwise/log/backup/age.ts'
export { nodeFiles } from '@leastwise/log/disk/node-files.ts'
export { allowWeakScryptCost, type ScryptCost } from '@leastwise/raftlog/node/passphrase.ts'
export { webCryptoWrapper } from '@leastwise/raftlog/node/web-crypto.ts'
export type {
  AesGcmParameters,
  SubtleWrapping,
  WebCryptoWrapperOptions,
} from '@leastwise/raftlog/wrappers/web-crypto.ts'
export * from './raftlog-node.ts'
