import { realpathSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { type DeliveryPlan, planDelivery, readTemplates, type SecretReader, withTemplates } from '@leastwise/secrets'
import { type IsolationCapabilities, type IsolationPlan, planIsolation } from '@leastwise/secrets/node'
import type { Task } from '@leastwise/swarm'
import { containerFileMode, isContainerTask } from '../../contract/container-task.ts'
import { ENV_TEMPLATES_LABEL, TEMPLATES_LABEL } from '../../contract/labels.ts'
import { ClusterError } from '../../errors.ts'
import { identityReferencesOf } from '../identities/identity-files.ts'
import { checkJwtFileIsPrivate, listJwtDirectoriesToHide } from '../jwt-file.ts'
import type { DeliveryMount } from '../secrets/delivery-place.ts'
import { rewriteSecretPaths } from '../secrets/task-environment.ts'
import type { ProgramCwdAndEnv } from './handlers/handler-programs.ts'
import type { TaskUser } from './service-users.ts'

/** The options that a worker needs to plan tasks. */
export interface PlanOptions {
  readonly mount: DeliveryMount
  readonly capabilities: IsolationCapabilities
  readonly dataDirectory: string
  /** The file that holds the JWT with which the node has joined. Tasks must not read this file. */
  readonly jwtFile?: string | undefined
  /** Directories that tasks may use when they do not run as separate users. */
  readonly share: readonly string[]
  readonly nodeId: string
}

/** The `PATH` of every task. Tasks inherit no environment variable from the worker. */
const TASK_PATH_ENV_VALUE = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'

const parseUidOrGid = (text: string): number | null => (text === '' ? null : Number(text))

/** Validates a working directory. Without this check, `spawn` would report a missing directory as a missing program. */
function resolveDirectory(path: string): string {
  try {
    if (statSync(resolve(path)).isDirectory()) return resolve(path)
  } catch {
    // The error of Node.js is not passed on, because its message quotes the resolved path, and the path may contain a
    // secret.
  }
  throw new ClusterError(
    'TASK_INVALID',
    'the `cwd` of the program is not a directory on this node; create it, or choose another one',
  )
}

/**
 * Makes the secret files readable for the users inside a container. The parent directory denies access to the users of
 * the host.
 */
const adaptDeliveryPlanForContainer = ({ taskId, files }: DeliveryPlan): DeliveryPlan => ({
  taskId,
  directory: { uid: null, gid: null, mode: 0o555 },
  files: files.map((file) => ({
    ...file,
    mode: containerFileMode({ uid: String(file.uid ?? ''), gid: String(file.gid ?? ''), mode: file.mode }),
  })),
})

/**
 * Plans a task's secret files and the isolation of its programs. If `runsAs` is null, the task runs as the worker's
 * user.
 */
export function planTask(task: Task, options: PlanOptions, reader: SecretReader, runsAs: TaskUser | null) {
  const { id, container } = task
  const { mount, capabilities } = options
  const user = runsAs === null ? null : { uid: runsAs.uid, gid: runsAs.uid }
  const secretFiles = container.secrets.map(({ secretId, target, uid, gid, mode }) => ({
    secretId,
    target,
    uid: parseUidOrGid(uid),
    gid: parseUidOrGid(gid),
    mode,
  }))
  const templates = readTemplates(container.labels[TEMPLATES_LABEL] ?? '{}')
  const variables = readTemplates(container.labels[ENV_TEMPLATES_LABEL] ?? '{}')
  const { references } = withTemplates(
    { references: [...secretFiles, ...identityReferencesOf(task)], reader },
    templates,
  )
  // Only the task can enter the directory, regardless of who owns the files in it.
  const access = user === null ? { gid: null, mode: 0o500 } : { gid: user.gid, mode: 0o550 }
  const files = isContainerTask(task)
    ? adaptDeliveryPlanForContainer(planDelivery(id, references, null))
    : { ...planDelivery(id, references, user), directory: { uid: null, ...access } }
  const planProgram = (
    command: string,
    args: readonly string[],
    { env = {}, cwd }: ProgramCwdAndEnv = {},
  ): IsolationPlan => {
    // The data directory may have been renamed, so its current path is looked up.
    const home = realpathSync(options.dataDirectory)
    const { jwtFile } = options
    const request = {
      deliveryRoot: mount.root,
      taskId: id,
      exchangeable: true,
      command,
      args,
      ...(cwd === undefined ? {} : { cwd: resolveDirectory(cwd) }),
      env: { PATH: TASK_PATH_ENV_VALUE, HOME: '/', ...env, LEASTWISE_TASK_ID: id, LEASTWISE_NODE_ID: options.nodeId },
      hide: [home, ...(jwtFile === undefined ? [] : listJwtDirectoriesToHide(jwtFile, options.share, home))],
      share: options.share,
      ...(user === null ? {} : { user, sharesUser: runsAs?.isShared === true }),
    }
    const { secretsDirectory, level } = planIsolation(capabilities, request)
    if (level === 'uid' && jwtFile !== undefined) checkJwtFileIsPrivate(jwtFile)
    return planIsolation(capabilities, { ...request, env: rewriteSecretPaths(secretsDirectory, request.env) })
  }
  return { files, templates, variables, planProgram }
}
