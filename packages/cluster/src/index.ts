export type {
  AgentSecrets,
  ContainerOptions,
  HandledTask,
  NetworkKeys,
  NodeOptions,
  NodeSecrets,
  ProgramEnd,
  ProgramOutput,
  RuleJoinOptions,
  SecretEnvOptions,
  TaskHandler,
  TaskResult,
} from '@leastwise/agent'
export { dangerouslyWriteSecretsToDisk } from '@leastwise/agent'
export type { Versioned } from '@leastwise/base/node'
export type {
  Abortable,
  CaMethods,
  Condition,
  Grantee,
  HealthMethods,
  ImportedSecrets,
  IssueFrom,
  JoinRefusalReason,
  JoinRuleMethods,
  KeyMethods,
  LabelChange,
  ManagerEvent,
  ManagerStatus,
  NewJoinRule,
  NewOperator,
  NewSecret,
  NewService,
  NewTask,
  NewToken,
  NodeEvent,
  NodeFilter,
  NodeLabels,
  NodeMethods,
  OidcMethods,
  OperatorMethods,
  PinnedSecret,
  Place,
  Reading,
  Receipt,
  ReceiptsCheck,
  RootMethods,
  RootRotation,
  RotateSecret,
  RotationEnd,
  SecretDetails,
  SecretFile,
  SecretFilter,
  SecretImport,
  SecretMethods,
  SecretUpdate,
  ServiceFilter,
  ServiceMethods,
  SettingsMethods,
  SettingsUpdate,
  TaskFilter,
  TaskIdentity,
  TaskLine,
  TaskMethods,
  TokenMethods,
  TokenRotation,
  VersionHolders,
} from '@leastwise/contract'
export {
  CLUSTER_ERROR_CODES,
  ClusterError,
  type ClusterErrorCode,
  keepDebuggerShut,
  loadCredentials,
} from '@leastwise/contract'
export { dangerouslyExposeManagerToTheInternet } from '@leastwise/identity/node'
export type {
  ActualService,
  AnyDecider,
  Deciders,
  DesiredService,
  ManagerHttp,
  ManagerOptions,
  OidcHandler,
  ServiceCopy,
  ServiceNode,
  ServicePlan,
  ServiceStep,
} from '@leastwise/manager'
export { planService } from '@leastwise/manager'
export type { Manager } from '@leastwise/manager/open-manager'
export type { Restored, RestoreOptions } from '@leastwise/manager/restore'
export type { ManagerCalls, ManagerMethods, SecretCalls } from '@leastwise/operator'
export type {
  Admission,
  Callee,
  DispatcherOptions,
  NodeHttp,
  Peer,
  PeerOfOptions,
  Refusal,
  RequestPeer,
  RequestVerifier,
  ServiceTls,
} from '@leastwise/peer'
export type { NodeTrust } from '@leastwise/peer/node-trust'
export type { DeciderJournal, Journal, JournalOptions } from '@leastwise/raftlog/node'
export type { Node } from '@leastwise/runner/open-node'
export { type RunWithSecretsOptions, runWithSecrets } from '@leastwise/runner/run-with-secrets'
export type { TunnelOptions } from '@leastwise/swarm/node'
export { openJournal, openManager, openNode, restoreManager, verifyReceipts } from './opening.ts'
export { createUnlockKey } from './unlock-key.ts'
