export type {
  ApprovedAnswer,
  AutolockAnswer,
  BackupAnswer,
  BundleAnswer,
  CaAnswer,
  ClusterSettingsAnswer,
  CrlAnswer,
  EvictionsAnswer,
  IssuerAnswer,
  ListedTask,
  NewTokenAnswer,
  NodeAnswer,
  OperatorAnswer,
  OperatorIdentityAnswer,
  OverviewAnswer,
  RadiusStep,
  RoleAnswer,
  RootAnswer,
  SecretAnswer,
  SecretExplained,
  SecretReader,
  StatusAnswer,
  TaskAnswer,
  TaskDetails,
  TokenAnswer,
  UnpinningAnswer,
  WaitingNodeAnswer,
  Warning,
} from '../contract/answers.ts'
export type { OperatorCall } from '../contract/wire-form.ts'
export { type Address, formatAddress, parseAddress } from '../system/address.ts'
export { formatDuration } from '../system/duration.ts'
export { callManager, type ListCall, listFromManager, RefusedError } from './client.ts'
export { connectManager, createIdentityFile } from './connect.ts'
export type { ConnectOptions, ManagerClient } from './manager-client.ts'
export type { RemoteManager } from './remote-manager.ts'
