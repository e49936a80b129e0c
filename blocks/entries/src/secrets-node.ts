// The blocks: a manager keeps secrets, and a worker gets them as files in memory.

export { openSecrets } from './server/open-secrets.ts'
export type { OpenSecrets, Secrets, SecretsOptions, StoredSecret } from './server/secrets-types.ts'
export type { ReceiveOptions, ReceiveSecretsOptions } from './worker/receive-options.ts'
export { receiveSecrets } from './worker/receive-secrets.ts'
export type { ReceivedTask, StartingTask, StartOptions } from './worker/task-types.ts'
export {
  type PlacedSecrets,
  type PlaceSecretsOptions,
  placeSecrets,
  type SecretsByName,
} from './placing/place-secrets.ts'

// Development on a Mac
export { dangerouslyWriteSecretsToDisk } from '@leastwise/base/disk-option'

// A tmpfs for `deliver`
export { chooseTmpfs } from './tmpfs/choose-tmpfs.ts'

// Tests without a disk, and without waiting
export {
  checkStore,
  createManualClock,
  generateUnlockKey,
  type ManualClock,
  memoryStore,
  type BlockEvent,
  type Store,
} from '@leastwise/base/node'
