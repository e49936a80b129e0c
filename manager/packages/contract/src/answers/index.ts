export type { Actor, AuditRecord, AuditTarget } from './audit.ts'
export type { BundleAnswer, CaAnswer, CrlAnswer, IssuerAnswer, RootAnswer } from './ca.ts'
export type { ListPage } from './common.ts'
export { CONDITION_KINDS, type Condition, conditionIdentityFieldsOf } from './condition.ts'
export type { ManagerStatus, OverviewAnswer, StatusAnswer, Warning } from './health.ts'
export type { JoinRefusalReason, JoinRuleAnswer } from './join-rules.ts'
export type { AutolockAnswer, BackupAnswer, UnpinningAnswer } from './keys.ts'
export {
  type ApprovedAnswer,
  type EvictionsAnswer,
  NODE_STATES,
  type NodeAnswer,
  type NodeDetails,
  type NodeLossAnswer,
  type RoleAnswer,
  type WaitingNodeAnswer,
} from './nodes.ts'
export type { OidcDocuments, TaskCaAnswer, TaskKeysAnswer } from './oidc.ts'
export type { OperatorAnswer, OperatorIdentityAnswer, OperatorRemoval, OperatorRights } from './operators.ts'
export type {
  RadiusStep,
  SecretAnswer,
  SecretDetails,
  SecretExplained,
  SecretReader,
  VersionHolders,
} from './secrets.ts'
export type { ServiceAnswer, ServiceDetails } from './services.ts'
export type { ClusterSettingsAnswer } from './settings.ts'
export type { ListedTask, TaskAnswer, TaskDetails, TaskLine, TaskProgress, TaskWithNodeState } from './tasks.ts'
export type { NewTokenAnswer, TokenAnswer } from './tokens.ts'
