// The internal names of secrets and of its blocks, which other packages import by file.

export { listBlocksToHide, warnOfWorkerInUsr } from '../../../../blocks/worker/src/isolation/exposed-files.ts'
export { NO_ISOLATION_CAPABILITIES } from '../../../../blocks/worker/src/isolation/isolation-capabilities.ts'
export { describeIsolationRemedy } from '../../../../blocks/worker/src/isolation/isolation-remedy.ts'
export { currentFilesIn, SECRETS_DIR_VARIABLE } from '../../../../blocks/worker/src/isolation/isolation-request.ts'
export { UnreachablePathError } from '../../../../blocks/worker/src/isolation/reachable-paths.ts'
export { planProgramIsolation } from '../../../../blocks/worker/src/isolation/task-isolation.ts'
export { TASK_USER_RANGE } from '../../../../blocks/worker/src/isolation/task-user.ts'
export { SHAREABLE_DIRECTORIES } from '../../../../blocks/worker/src/isolation/temporary-directories.ts'
export { holdProcessRoot, startWiper } from '../../../../blocks/worker/src/placing/process-root.ts'
export { startWatchedTask } from '../../../../blocks/worker/src/processes/watched-start.ts'
export { isSupervisorStop, SUPERVISOR_LAG_MS } from '../../../../blocks/worker/src/system/supervisor-stop.ts'
export { findProgram } from '../../../../blocks/worker/src/system/system-programs.ts'
export { createTemporaryHomes } from '../../../../blocks/worker/src/tasks/temporary-homes.ts'
export {
  changedSecrets,
  grantOf,
  inspectSecret,
  secretHasValue,
  secretVersions,
  validValuesOf,
} from '../../../../packages/secrets/src/catalogue/catalogue-queries.ts'
export { checkPlace, checkReach, parseService, reachOf } from '../../../../packages/secrets/src/catalogue/reach.ts'
export { checkFiles } from '../../../../packages/secrets/src/delivery/delivery-plan.ts'
export { MAX_KEPT_VALUES, MAX_LABELS, MAX_SECRET_BYTES, MAX_VERSIONS } from '../../../../packages/secrets/src/limits.ts'
export { COMMAND, VARIABLES, WORDS } from '../../../../packages/secrets/src/node/program-rules.ts'
export { openDiskMount, openTmpfsMount } from '../../../../packages/secrets/src/node/tmpfs/tmpfs-mount.ts'
export {
  DEFAULT_FILE_MODE,
  MAX_REFERENCES,
  MAX_TARGET_BYTES,
  parseReference,
} from '../../../../packages/secrets/src/reference.ts'
export { parseSecretName } from '../../../../packages/secrets/src/secret-name.ts'
