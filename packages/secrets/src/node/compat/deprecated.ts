// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.CachedReader} from `leastwise/secrets/node/parts`. */
  CachedReader,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.CachedReaderOptions} from `leastwise/secrets/node/parts`. */
  CachedReaderOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ChooseTmpfsOptions} from `leastwise/secrets/node/parts`. */
  ChooseTmpfsOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.IsolationCapabilities} from `leastwise/secrets/node/parts`. */
  IsolationCapabilities,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.IsolationLevel} from `leastwise/secrets/node/parts`. */
  IsolationLevel,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.IsolationPlan} from `leastwise/secrets/node/parts`. */
  IsolationPlan,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.IsolationRequest} from `leastwise/secrets/node/parts`. */
  IsolationRequest,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ProbeIsolationOptions} from `leastwise/secrets/node/parts`. */
  ProbeIsolationOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ProcessRoot} from `leastwise/secrets/node/parts`. */
  ProcessRoot,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ProcessRootOptions} from `leastwise/secrets/node/parts`. */
  ProcessRootOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RunningProgram} from `leastwise/secrets/node/parts`. */
  RunningProgram,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RunningTask} from `leastwise/secrets/node/parts`. */
  RunningTask,
} from '../parts.ts'

/** @deprecated Import {@link parts.SECRETS_DIR_VARIABLE} from `leastwise/secrets/node/parts`. */
export const SECRETS_DIR_VARIABLE = 'LEASTWISE_SECRETS_DIR'

export type {
  /** @deprecated Import {@link parts.StartTaskOptions} from `leastwise/secrets/node/parts`. */
  StartTaskOptions,
} from '../parts.ts'

/** @deprecated Import {@link parts.TASK_USER_RANGE} from `leastwise/secrets/node/parts`. */
export const TASK_USER_RANGE: typeof parts.TASK_USER_RANGE = parts.TASK_USER_RANGE

export type {
  /** @deprecated Import {@link parts.TaskExit} from `leastwise/secrets/node/parts`. */
  TaskExit,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TmpfsMount} from `leastwise/secrets/node/parts`. */
  TmpfsMount,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TmpfsMountOptions} from `leastwise/secrets/node/parts`. */
  TmpfsMountOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.UserRange} from `leastwise/secrets/node/parts`. */
  UserRange,
} from '../parts.ts'

/** @deprecated Import {@link parts.allocateTaskUser} from `leastwise/secrets/node/parts`. */
export const allocateTaskUser: typeof parts.allocateTaskUser = parts.allocateTaskUser

/** @deprecated Import {@link parts.cachedReader} from `leastwise/secrets/node/parts`. */
export const cachedReader: typeof parts.cachedReader = parts.cachedReader

/** @deprecated Import {@link parts.drawTaskUser} from `leastwise/secrets/node/parts`. */
export const drawTaskUser: typeof parts.drawTaskUser = parts.drawTaskUser

/** @deprecated Import {@link parts.holdProcessRoot} from `leastwise/secrets/node/parts`. */
export const holdProcessRoot: typeof parts.holdProcessRoot = parts.holdProcessRoot

/** @deprecated Import {@link parts.openDiskMount} from `leastwise/secrets/node/parts`. */
export const openDiskMount: typeof parts.openDiskMount = parts.openDiskMount

/** @deprecated Import {@link parts.openTmpfsMount} from `leastwise/secrets/node/parts`. */
export const openTmpfsMount: typeof parts.openTmpfsMount = parts.openTmpfsMount

/** @deprecated Import {@link parts.planIsolation} from `leastwise/secrets/node/parts`. */
export const planIsolation: typeof parts.planIsolation = parts.planIsolation

/** @deprecated Import {@link parts.probeIsolation} from `leastwise/secrets/node/parts`. */
export const probeIsolation: typeof parts.probeIsolation = parts.probeIsolation

/** @deprecated Import {@link parts.startProgram} from `leastwise/secrets/node/parts`. */
export const startProgram: typeof parts.startProgram = parts.startProgram

/** @deprecated Import {@link parts.startTask} from `leastwise/secrets/node/parts`. */
export const startTask: typeof parts.startTask = parts.startTask

/** @deprecated Import {@link parts.swapActive} from `leastwise/secrets/node/parts`. */
export const swapActive: typeof parts.swapActive = parts.swapActive

/** @deprecated Import {@link parts.tmpfsCandidates} from `leastwise/secrets/node/parts`. */
export const tmpfsCandidates: typeof parts.tmpfsCandidates = parts.tmpfsCandidates

/** @deprecated Import {@link parts.wipeAbandonedRoots} from `leastwise/secrets/node/parts`. */
export const wipeAbandonedRoots: typeof parts.wipeAbandonedRoots = parts.wipeAbandonedRoots
