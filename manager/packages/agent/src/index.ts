export type { RuleJoinOptions } from '@leastwise/peer'
export { dangerouslyWriteSecretsToDisk } from '@leastwise/worker/system/disk-option.ts'
export type { Agent } from './api/agent.ts'
export type { CallerSocket } from './api/dialed/caller-socket.ts'
export type { DialedAgent, DialedAgentOptions } from './api/dialed/dialed-agent.ts'
export type { NetworkKeys } from './api/network-keys.ts'
export { openAgent } from './api/open-agent.ts'
export { openDialedAgent } from './api/open-dialed-agent.ts'
export { type NodePorts, openAgentWithDependencies } from './api/open-with-dependencies.ts'
export { watchForRestores } from './directory/owed-offer.ts'
export type { IdentityBundle, ServiceIdentity } from './identities/identity-api.ts'
export { hasIdentity, identityFileIdAt } from './identities/identity-files.ts'
export type { TaskFileValues } from './identities/identity-renewer.ts'
export { evictedError } from './joining/evicted-error.ts'
export { type GrantAccess, openGrantedFileValues } from './secrets/granted/granted-files.ts'
export type { SecretEnvOptions } from './secrets/granted/secret-variables.ts'
export type { AgentSecrets, NodeSecrets } from './secrets/granted/secrets-api.ts'
export type { DeliveryMount, SecretDeliveryLocation } from './secrets/tasks/delivery-place.ts'
export { createDeletedFileWatcher } from './secrets/tasks/restore-files.ts'
export { buildEnvironment, rewriteSecretPaths } from './secrets/tasks/task-environment.ts'
export { openTaskSecrets, type TaskSecrets } from './secrets/tasks/task-secrets.ts'
export { checkJwtFileIsPrivate, listJwtDirectoriesToHide } from './settings/jwt-file.ts'
export {
  type AgentOptions,
  type AnyNodeOptions,
  type NodeOptions,
  type OpenCall,
  type StreamAgentOptions,
  validateNodeOptions,
} from './settings/node-options.ts'
export {
  type JoinedNode,
  type NodeSettings,
  resolveNodeOptions,
} from './settings/node-settings.ts'
export type { IdentityStore, NodeStorage, RuleJoinRecord } from './settings/node-storage.ts'
export { runNode } from './startup/run-node.ts'
export type {
  AgentTask,
  AgentTaskHandler,
  HandledTask,
  ProgramEnd,
  ProgramOutput,
  TaskHandler,
  TaskResult,
} from './tasks/handlers/task-handler.ts'
export {
  type ContainerOptions,
  type EngineReporter,
  type NodePrograms,
  type ProgramRunner,
  type ProgramRunnerOptions,
  type ProgramRuntime,
  type RegistryLogin,
  type ServedTaskIdentity,
  type StartTaskProcess,
} from './tasks/program-port.ts'
export { type TaskEnd, type TaskHistory, UNKNOWN_TASK_END } from './tasks/task-history.ts'
export { trackTask } from './tasks/track-task.ts'
export type { AdmittedTask } from './trust/admission.ts'
