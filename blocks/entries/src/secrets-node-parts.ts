// The names of `index.ts`, and the lower parts for applications that keep their own state.

export * from './index.ts'
export type { IsolationCapabilities, IsolationLevel } from './isolation/isolation-capabilities.ts'
export type { IsolationPlan, IsolationRequest } from './isolation/isolation-request.ts'
export { planIsolation } from './isolation/task-isolation.ts'
export { allocateTaskUser, drawTaskUser, type UserRange } from './isolation/task-user.ts'
export { type ProbeIsolationOptions, probeIsolation } from './processes/probe-isolation.ts'
export { type RunningTask, type StartTaskOptions, startTask, type TaskExit } from './processes/start-task.ts'
export { wipeAbandonedRoots } from './tmpfs/abandoned-roots.ts'
export type { ChooseTmpfsOptions } from './tmpfs/choose-tmpfs.ts'
export type { TmpfsMount, TmpfsMountOptions } from './tmpfs/tmpfs-mount.ts'
