// The names of `index.ts`, and the lower parts for applications that keep their own state.

export type { ChooseTmpfsOptions } from '@leastwise/secrets/node/tmpfs/choose-tmpfs.ts'
export type { TmpfsMount, TmpfsMountOptions } from '@leastwise/secrets/node/tmpfs/tmpfs-mount.ts'
export type { IsolationCapabilities, IsolationLevel } from '@leastwise/worker/isolation/isolation-capabilities.ts'
export type { IsolationPlan, IsolationRequest } from '@leastwise/worker/isolation/isolation-request.ts'
export { planIsolation } from '@leastwise/worker/isolation/task-isolation.ts'
export { allocateTaskUser, drawTaskUser, type UserRange } from '@leastwise/worker/isolation/task-user.ts'
export { wipeAbandonedRoots } from '@leastwise/worker/placing/abandoned-roots.ts'
export { type ProbeIsolationOptions, probeIsolation } from '@leastwise/worker/processes/probe-isolation.ts'
export {
  type RunningTask,
  type StartTaskOptions,
  startTask,
  type TaskExit,
} from '@leastwise/worker/processes/start-task.ts'
export * from './secrets-node.ts'
