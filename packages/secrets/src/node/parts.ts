// All public names, for hosts that keep their own state. `index.ts` has the ones to learn first.

export { dangerouslyWriteSecretsToDisk } from '@leastwise/base/disk-option'
export {
  type BlockEvent,
  checkStore,
  createManualClock,
  generateUnlockKey,
  type ManualClock,
  memoryStore,
  type Store,
} from '@leastwise/base/node'
export { wipeAbandonedRoots } from './abandoned-roots.ts'
export { openSecrets } from './blocks/open-secrets.ts'
export { type ReceiveOptions, type ReceiveSecretsOptions, receiveSecrets } from './blocks/receive-secrets.ts'
export type { OpenSecrets, Secrets, SecretsOptions, StoredSecret } from './blocks/secrets-types.ts'
export type { ReceivedTask, StartingTask, StartOptions } from './blocks/task-types.ts'
export { type CachedReader, type CachedReaderOptions, cachedReader } from './cached-reader.ts'
export { type ChooseTmpfsOptions, chooseTmpfs, tmpfsCandidates } from './choose-tmpfs.ts'
export { type RunningProgram, startProgram } from './extras/processes/start-program.ts'
export type { IsolationCapabilities, IsolationLevel } from './isolation-capabilities.ts'
export { type PlacedSecrets, type PlaceSecretsOptions, placeSecrets, type SecretsByName } from './place-secrets.ts'
export { holdProcessRoot, type ProcessRoot, type ProcessRootOptions } from './process-root.ts'
export { type ProbeIsolationOptions, probeIsolation } from './processes/probe-isolation.ts'
export { type RunningTask, type StartTaskOptions, startTask, type TaskExit } from './processes/start-task.ts'
export { allocateTaskUser, drawTaskUser, TASK_USER_RANGE, type UserRange } from './processes/task-user.ts'
export { swapActive } from './swap.ts'
export { type IsolationPlan, type IsolationRequest, planIsolation, SECRETS_DIR_VARIABLE } from './task-isolation.ts'
export { openDiskMount, openTmpfsMount, type TmpfsMount, type TmpfsMountOptions } from './tmpfs-mount.ts'
