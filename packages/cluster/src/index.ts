export type { Versioned } from '@leastwise/base/node'
export { dangerouslyExposeManagerToTheInternet } from '@leastwise/identity/node'
export type { DeciderJournal, Journal, JournalOptions } from '@leastwise/raftlog/node'
export type { TunnelOptions } from '@leastwise/swarm/node'
export type { OidcHandler } from './api/oidc-handler.ts'
export type { Manager } from './api/open-manager.ts'
export type { Node } from './api/open-node.ts'
export { openJournal, openManager, openNode, restoreManager, verifyReceipts } from './api/opening.ts'
export { type RunWithSecretsOptions, runWithSecrets } from './api/run-with-secrets.ts'
export { createUnlockKey } from './api/unlock-key.ts'
export type { ManagerStatus } from './contract/answers/health.ts'
export type { JoinRefusalReason } from './contract/answers/join-rules.ts'
export type { SecretDetails, VersionHolders } from './contract/answers/secrets.ts'
export type { TaskLine } from './contract/answers/tasks.ts'
export type { Abortable, Place, Reading } from './contract/caller.ts'
export type { Condition } from './contract/condition.ts'
export type { ManagerEvent, NodeEvent } from './contract/events.ts'
export type { Grantee } from './contract/grantee.ts'
export type { IssueFrom } from './contract/issue-from.ts'
export type { NewTask, PinnedSecret, SecretFile } from './contract/new-task.ts'
export type { NodeLabels } from './contract/node-labels.ts'
export type { CaMethods } from './contract/operations/ca.ts'
export type { HealthMethods } from './contract/operations/health.ts'
export type { JoinRuleMethods, NewJoinRule } from './contract/operations/join-rules.ts'
export type { KeyMethods } from './contract/operations/keys.ts'
export type { LabelChange, NodeFilter, NodeMethods } from './contract/operations/nodes.ts'
export type { OidcMethods } from './contract/operations/oidc.ts'
export type { NewOperator, OperatorMethods } from './contract/operations/operators.ts'
export type { RootMethods, RootRotation } from './contract/operations/root.ts'
export type { SecretMethods } from './contract/operations/secret-methods.ts'
export type {
  ImportedSecrets,
  NewSecret,
  SecretFilter,
  SecretImport,
  SecretUpdate,
} from './contract/operations/secrets.ts'
export type { NewService, ServiceFilter, ServiceMethods } from './contract/operations/services.ts'
export type { SettingsMethods, SettingsUpdate } from './contract/operations/settings.ts'
export type { TaskFilter, TaskMethods } from './contract/operations/tasks.ts'
export type { NewToken, TokenMethods, TokenRotation } from './contract/operations/tokens.ts'
export type { Receipt, ReceiptsCheck } from './contract/receipt.ts'
export type { RotateSecret, RotationEnd } from './contract/rotation-stage.ts'
export type { TaskIdentity } from './contract/tasks/task-identity.ts'
export { CLUSTER_ERROR_CODES, ClusterError, type ClusterErrorCode } from './errors.ts'
export type { ManagerHttp } from './manager/server/manager-http.ts'
export type { ManagerOptions } from './manager/startup/manager-options.ts'
export type { Restored, RestoreOptions } from './manager/startup/restore.ts'
export type { NodeHttp, PeerOfOptions, RequestPeer, RequestVerifier } from './node-to-node/proofs/proof-types.ts'
export type { Peer } from './node-to-node/service-connections.ts'
export type { Admission, Callee, DispatcherOptions, Refusal, ServiceTls } from './node-to-node/service-types.ts'
export type { ManagerCalls, ManagerMethods, SecretCalls } from './operator/manager-calls.ts'
export { planService } from './services/plan-service.ts'
export type {
  ActualService,
  DesiredService,
  ServiceCopy,
  ServiceNode,
  ServicePlan,
  ServiceStep,
} from './services/plan-types.ts'
export type { AnyDecider, Deciders } from './storage/own-state/any-decider.ts'
export { loadCredentials } from './system/credentials.ts'
export { keepDebuggerShut } from './system/debugger.ts'
export type { NodeTrust } from './trust/node-trust.ts'
export type { NetworkKeys } from './worker/network-keys.ts'
export type { NodeOptions } from './worker/node-options.ts'
export type { RuleJoinOptions } from './worker/rule-join.ts'
export type { SecretEnvOptions } from './worker/secrets/secret-variables.ts'
export type { AgentSecrets, NodeSecrets } from './worker/secrets/secrets-api.ts'
export type {
  HandledTask,
  ProgramEnd,
  ProgramOutput,
  TaskHandler,
  TaskResult,
} from './worker/tasks/handlers/task-handler.ts'
export type { ContainerOptions } from './worker/tasks/program-port.ts'
export { dangerouslyWriteSecretsToDisk } from './worker/tasks/program-port.ts'
