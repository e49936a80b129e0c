// The blocks: a manager keeps secrets, and a worker gets them as files in memory.

export { openSecrets } from '@leastwise/server/open-secrets.ts'
export type {
  OpenSecrets,
  Secrets,
  SecretsOptions,
  StoredSecret,
} from '@leastwise/server/secrets/state/secrets-types.ts'
export type { ReceiveOptions, ReceiveSecretsOptions } from '@leastwise/worker/tasks/receive-options.ts'
export { receiveSecrets } from '@leastwise/worker/receive-secrets.ts'
export type { ReceivedTask, StartingTask, StartOptions } from '@leastwise/worker/tasks/task-types.ts'
export {
  type PlacedSecrets,
  type PlaceSecretsOptions,
  placeSecrets,
  type SecretsByName,
} from '@leastwise/worker/placing/place-secrets.ts'

// Development on a Mac
export { dangerouslyWriteSecretsToDisk } from '@leastwise/worker/system/disk-option.ts'

// A tmpfs for `deliver`
export { chooseTmpfs } from '@leastwise/secrets/node/tmpfs/choose-tmpfs.ts'

// Tests without a disk, and without waiting
export { checkStore } from '@leastwise/storage/stores/check-store.ts'
export { createManualClock, type ManualClock } from '@leastwise/base/node/manual-clock.ts'
export { generateUnlockKey } from '@leastwise/base/node/unlock-key.ts'
export { memoryStore, type Store } from '@leastwise/storage/stores/store.ts'
export type { BlockEvent } from '@leastwise/storage/block/block-events.ts'
