export type { BundleAnswer, CaAnswer, CrlAnswer, IssuerAnswer, RootAnswer } from '../contract/answers/ca.ts'
export type { OverviewAnswer, StatusAnswer, Warning } from '../contract/answers/health.ts'
export type { JoinRuleAnswer } from '../contract/answers/join-rules.ts'
export type { AutolockAnswer, BackupAnswer, UnpinningAnswer } from '../contract/answers/keys.ts'
export type {
  ApprovedAnswer,
  EvictionsAnswer,
  NodeAnswer,
  NodeDetails,
  RoleAnswer,
  WaitingNodeAnswer,
} from '../contract/answers/nodes.ts'
export type { OidcDocuments, TaskCaAnswer, TaskKeysAnswer } from '../contract/answers/oidc.ts'
export type { OperatorAnswer, OperatorIdentityAnswer } from '../contract/answers/operators.ts'
export type { RadiusStep, SecretAnswer, SecretExplained, SecretReader } from '../contract/answers/secrets.ts'
export type { ServiceAnswer, ServiceDetails } from '../contract/answers/services.ts'
export type { ClusterSettingsAnswer } from '../contract/answers/settings.ts'
export type { ListedTask, TaskAnswer, TaskDetails } from '../contract/answers/tasks.ts'
export type { NewTokenAnswer, TokenAnswer } from '../contract/answers/tokens.ts'
export type { OperatorCall } from '../contract/wire-form.ts'
export { type Address, formatAddress, parseAddress } from '../system/address.ts'
export { formatDuration } from '../system/duration.ts'
export { callManager, type ListCall, listFromManager, RefusedError } from './client.ts'
export { connectManager, createIdentityFile } from './connect.ts'
export type { ConnectOptions, ManagerClient } from './manager-client.ts'
export type { RemoteManager } from './remote-manager.ts'
