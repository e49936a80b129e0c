export {
  containerFileMode,
  containerTemplateAccess,
  isContainerTask,
  secretInContainerEnvVarError,
} from './container-task.ts'
export { type CopyFacts, copyFactsOf } from './copy-facts.ts'
export { formatImageMessage, parseImageMessage, type ResolvedImage } from './image-message.ts'
export type { NewTask, PinnedSecret, SecretFile } from './new-task.ts'
export { parseSignal } from './secret-signal.ts'
export { looksLikeSetting } from './setting-values.ts'
export { DEFAULT_STOP_GRACE_MS, MAX_STOP_GRACE_MS, stopGracefully } from './stop-grace.ts'
export {
  type AssignedTaskIdentity,
  defaultIdentityLifetimeMs,
  type IdentityFile,
  isAudience,
  isIdentityLifetime,
  listIdentityFiles,
  longestIdentityLifetimeMs,
  parseAssignedIdentity,
  parseTaskIdentity,
  type TaskIdentity,
} from './task-identity.ts'
export {
  formatTimeLimit,
  MAX_TASK_MESSAGE_CHARS,
  TIME_LIMIT_ERROR_TEXT,
  truncateTaskMessage,
  WORKER_STOPPED_ERROR_TEXT,
  WORKER_STOPPING_MESSAGE,
} from './task-message.ts'
export {
  allowShellValues,
  detectTemplateFormat,
  parseTaskEnvironment,
  parseTaskTemplates,
  parseTemplateSource,
  parseVariableValue,
} from './task-templates.ts'
export { timeLimitOf } from './time-limit.ts'
