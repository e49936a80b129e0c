export * from './answers/index.ts'
export {
  type Abortable,
  type OperationCaller,
  type Place,
  type Reading,
  validateListFilter,
  validateMethodInput,
  wipeSecretFields,
} from './calls/caller.ts'
export type { FieldKind, TemplateSource } from './calls/field-kinds.ts'
export {
  type AnyOperation,
  type ListInput,
  listOperationFields,
  type NoFields,
  type OperationDefinition,
  type OperationField,
  type OperationHandlerInput,
} from './calls/operation.ts'
export {
  decodeRequest,
  encodeRequest,
  hasFieldsInQuery,
  isSafeToEcho,
  isStreamedAnswer,
  MAX_BODY_BYTES,
  type OperatorCall,
  type RequestResponder,
  type StreamedAnswer,
} from './calls/wire-form.ts'
export {
  asError,
  CLUSTER_ERROR_CODES,
  ClusterError,
  type ClusterErrorCode,
  errorCodeOf,
  toPublicError,
} from './errors.ts'
export { createEventStream, type EventStream } from './events/event-stream.ts'
export type {
  AnnounceManagerEvent,
  Announcement,
  AnnounceNodeEvent,
  ManagerAnnouncement,
  ManagerEvent,
  NodeAnnouncement,
  NodeEvent,
  PeerRefusedEvent,
} from './events/events.ts'
export { createJob, type Job, type JobName } from './events/job.ts'
export { callListener } from './events/listener.ts'
export * as labels from './labels.ts'
export {
  ALL_SECRETS_WILDCARD_ID,
  ENV_TEMPLATES_LABEL,
  HANDLER_LABEL,
  IDENTITY_LABEL,
  OLDER_VERSION_REASON,
  RESTRICTIONS_LABEL,
  SEALED_LABEL,
  SECRET_SIGNAL_LABEL,
  SPEC_LABEL,
  TEMPLATES_LABEL,
  TIMEOUT_LABEL,
  VERSION_LABEL,
} from './labels.ts'
export {
  ABILITIES_LABEL,
  AGENT_LIMITS_TEXT,
  DOCKER_ENGINE_ABILITIES,
  formatAbilities,
  HANDLER_NAME_RULE,
  isHandlerName,
  MAX_HANDLER_NAMES_CHARS,
  type NodeAbilities,
  OLDER_WORKER_ABILITIES,
  parseAbilities,
  UNNAMED_HANDLER,
} from './nodes/abilities.ts'
export { ENGINE_REPORT_LABEL, formatEngineReport } from './nodes/engine-report.ts'
export type { IssueFrom } from './nodes/issue-from.ts'
export {
  formatLabels,
  hasAllLabels,
  NO_LABELS,
  NODE_LABELS_GENERATION,
  type NodeLabels,
  parseNodeLabels,
} from './nodes/node-labels.ts'
export {
  JOIN_RULE_CERTIFICATE_LIFETIME_MS,
  JOIN_RULE_NODE_REMOVE_AFTER_MS,
  MAX_REMOVE_AFTER_MS,
  MIN_REMOVE_AFTER_MS,
  TEMPORARY_CERTIFICATE_LIFETIME_MS,
} from './nodes/temporary-nodes.ts'
export * from './operations/index.ts'
export {
  type Grantee,
  MAX_SECRETS_READ_WITHOUT_TASK,
  NODE_READER_ID_PREFIX,
  NODE_READER_LABEL,
  valueIdForNodeReader,
} from './secrets/grantee.ts'
export {
  INITIAL_CHAIN_HASH,
  nextChainHash,
  type Receipt,
  type ReceiptsCheck,
  type ReceiptsFileHeader,
  type ReceiptsFileSignature,
} from './secrets/receipt.ts'
export {
  findFirstVersionWithSameValue,
  findSecretRotationStage,
  findUndoneVersion,
  type ReaderAwaitedByRotation,
  type RotateSecret,
  type RotationEnd,
  type SecretRotation,
  type SecretRotationStage,
} from './secrets/rotation-stage.ts'
export type { SealedChange } from './secrets/sealed-value.ts'
export * from './system/index.ts'
export {
  containerFileMode,
  containerTemplateAccess,
  isContainerTask,
  secretInContainerEnvVarError,
} from './tasks/container-task.ts'
export { formatImageMessage, parseImageMessage, type ResolvedImage } from './tasks/image-message.ts'
export type { NewTask, PinnedSecret, SecretFile } from './tasks/new-task.ts'
export { parseSignal } from './tasks/secret-signal.ts'
export { DEFAULT_STOP_GRACE_MS, MAX_STOP_GRACE_MS, stopGracefully } from './tasks/stop-grace.ts'
export {
  type AssignedTaskIdentity,
  type IdentityFile,
  listIdentityFiles,
  longestIdentityLifetimeMs,
  parseAssignedIdentity,
  parseTaskIdentity,
  type TaskIdentity,
} from './tasks/task-identity.ts'
export {
  formatTimeLimit,
  MAX_TASK_MESSAGE_CHARS,
  TIME_LIMIT_ERROR_TEXT,
  truncateTaskMessage,
  WORKER_STOPPED_ERROR_TEXT,
  WORKER_STOPPING_MESSAGE,
} from './tasks/task-message.ts'
export {
  allowShellValues,
  detectTemplateFormat,
  parseTaskEnvironment,
  parseTaskTemplates,
  parseTemplateSource,
  parseVariableValue,
} from './tasks/task-templates.ts'
export { timeLimitOf } from './tasks/time-limit.ts'
