export type { Access, AccessRules } from './access.ts'
export { ACCESS_TABLE, callerKey, checkAccess, RENEWAL_METHODS } from './access.ts'
export type { ManagerAddress } from './client/address.ts'
export { formatManagerAddress, parseManagerAddress } from './client/address.ts'
export type { AgentEvent, AgentOptions, NodeCredentials, Worker } from './client/events.ts'
export type { SecretReportQueue } from './client/secret-report-queue.ts'
export { createSecretReportQueue, MAX_WAITING_REPORTS } from './client/secret-report-queue.ts'
export type { SwarmErrorCode } from './errors.ts'
export { SWARM_ERROR_CODES, SwarmError } from './errors.ts'
export type { LogBroker } from './manager/log-broker.ts'
export { createLogBroker, LOG_NODE_WAIT_MS, MAX_LOG_READERS } from './manager/log-broker.ts'
export type {
  CertificateAnswer,
  CertificateStatus,
  EnrollRequest,
  EvictionsPort,
  MetadataPort,
  NodePresence,
  NodeSession,
  RecoverRequest,
  RecoveryPort,
  RenewRequest,
  SecretReportsPort,
  SwarmManager,
  Waiting,
} from './manager/port.ts'
export type { SwarmRoutesOptions } from './manager/routes.ts'
export { createSwarmRoutes } from './manager/routes.ts'
export type { Session, SessionRegistry, SessionRegistryOptions, SessionRow } from './manager/sessions.ts'
export {
  createSessionRegistry,
  HEARTBEAT_GRACE,
  HEARTBEAT_PERIOD_MS,
  HEARTBEAT_SPREAD_MS,
  MAX_REGISTRATIONS,
  REGISTRATION_WINDOW_MS,
  RIVAL_WAIT_MS,
} from './manager/sessions.ts'
export type { Availability, NodeDescription, NodePlugin, NodeRole, NodeTlsInfo } from './node-description.ts'
export type { Clock, Digest, RandomSource } from './ports.ts'
export type {
  AskForSecrets,
  ListGrantedSecrets,
  SecretReport,
  SecretReportState,
  SecretRequest,
} from './secret-report.ts'
export type { IdentityUpdate, ServiceIdentityCalls } from './service-identity.ts'
export type { IssuanceState, ManagerList, ManagerPeer, NetworkKey, SessionUpdate } from './session-update.ts'
export type {
  AssignedItem,
  AssignedSecret,
  AssignmentChange,
  AssignmentSet,
  ContainerSpec,
  SecretFile,
  Task,
  TaskNetwork,
  TaskState,
  TaskStatusUpdate,
  UnreadableItem,
} from './task.ts'
export type { AskForTaskIdentity, TaskIdentityAnswer, TaskIdentityRequest } from './task-identity.ts'
export type { LogSubscription, OutputRange, PublishedLogs, TaskOutput } from './task-output.ts'
export { MAX_CSR_BYTES, MAX_REQUEST_BYTES, MAX_REQUESTED_SECRETS, MAX_TOKEN_CHARS } from './wire/limits.ts'
export type { WireStatus } from './wire/status.ts'
export { CODE_TRAILER, wireStatusOf } from './wire/status.ts'
export { TRUST_DIGEST_HEADER } from './wire/trust-digest-header.ts'
