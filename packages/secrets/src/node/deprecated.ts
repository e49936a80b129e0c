// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from './parts.ts'

export type { CachedReader } from './parts.ts'
export type { CachedReaderOptions } from './parts.ts'
export type { ChooseTmpfsOptions } from './parts.ts'
export type { IsolationCapabilities } from './parts.ts'
export type { IsolationLevel } from './parts.ts'
export type { IsolationPlan } from './parts.ts'
export type { IsolationRequest } from './parts.ts'
export type { ProbeIsolationOptions } from './parts.ts'
export type { ProcessRoot } from './parts.ts'
export type { ProcessRootOptions } from './parts.ts'
export type { RunningProgram } from './parts.ts'
export type { RunningTask } from './parts.ts'
export type { StartTaskOptions } from './parts.ts'
export type { TaskExit } from './parts.ts'
export type { TmpfsMount } from './parts.ts'
export type { TmpfsMountOptions } from './parts.ts'
export type { UserRange } from './parts.ts'

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const SECRETS_DIR_VARIABLE = 'LEASTWISE_SECRETS_DIR'

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const TASK_USER_RANGE: typeof parts.TASK_USER_RANGE = parts.TASK_USER_RANGE

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const allocateTaskUser: typeof parts.allocateTaskUser = parts.allocateTaskUser

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const cachedReader: typeof parts.cachedReader = parts.cachedReader

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const chooseTmpfs: typeof parts.chooseTmpfs = parts.chooseTmpfs

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const drawTaskUser: typeof parts.drawTaskUser = parts.drawTaskUser

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const holdProcessRoot: typeof parts.holdProcessRoot = parts.holdProcessRoot

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const openDiskMount: typeof parts.openDiskMount = parts.openDiskMount

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const openTmpfsMount: typeof parts.openTmpfsMount = parts.openTmpfsMount

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const planIsolation: typeof parts.planIsolation = parts.planIsolation

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const probeIsolation: typeof parts.probeIsolation = parts.probeIsolation

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const startProgram: typeof parts.startProgram = parts.startProgram

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const startTask: typeof parts.startTask = parts.startTask

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const swapActive: typeof parts.swapActive = parts.swapActive

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const tmpfsCandidates: typeof parts.tmpfsCandidates = parts.tmpfsCandidates

/** @deprecated Import it from `leastwise/secrets/node/parts`. */
export const wipeAbandonedRoots: typeof parts.wipeAbandonedRoots = parts.wipeAbandonedRoots
