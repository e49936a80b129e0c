import {
  ClusterError,
  HANDLER_NAME_RULE,
  isHandlerName,
  listIdentityFiles,
  parseSignal,
  parseTaskEnvironment,
  parseTaskIdentity,
  parseTaskTemplates,
  secretInContainerEnvVarError,
  type TaskRequest,
} from '@leastwise/contract'
import { parseService } from '@leastwise/contract/secrets/parse-service.ts'
import { filesOf } from '@leastwise/contract/secrets/templates/template.ts'
import { checkFiles } from '@leastwise/secrets/delivery/delivery-plan.ts'
import { DEFAULT_FILE_MODE } from '@leastwise/secrets/reference.ts'
import { type ExternalSecretReference, parseExternalSecretReference } from '../secrets/sources/sourced-reference.ts'
import { checkTaskDefinition, type TaskDefinition } from '../state/parts/tasks/decide-tasks.ts'
import type { TaskRecord } from '../state/parts/tasks/task-list.ts'

/** A validated task that has no id and no node yet. The object is plain data. */
export interface ParsedTask extends TaskDefinition, Pick<TaskRecord, 'service'> {
  readonly references: readonly ExternalSecretReference[]
}

/**
 * Whether a string is a valid image reference, according to the parser that nodes use. The parser is loaded only for a
 * task with an image.
 */
const isImageReference = async (image: string): Promise<boolean> =>
  (await import('@leastwise/trust')).parseImage(image) !== null

/** In a container, a file with `mode=0400` differs from a file without a mode. */
function parseContainerSecretReference(text: string): ExternalSecretReference {
  const reference = parseExternalSecretReference(text)
  const isAmbiguous = reference.mode === DEFAULT_FILE_MODE && reference.uid === null && reference.gid === null
  return isAmbiguous && /(?:^|,)mode=/.test(text) ? { ...reference, isModeGiven: true } : reference
}

/**
 * Validates the fields of a task request that describe what to run and for which service. This validation does not need
 * the cluster state.
 */
export async function parseTask(
  request: Omit<TaskRequest, 'key' | 'nodeId' | 'nodeLabels' | 'zone'>,
): Promise<ParsedTask> {
  const { command = [], secrets = [], handler, image, secretSignal, service, spec, stopGraceMs, timeoutMs } = request
  if (handler !== undefined && !isHandlerName(handler))
    throw new ClusterError('TASK_INVALID', `the name of a handler has ${HANDLER_NAME_RULE}; correct it`)
  if (image !== undefined && !(await isImageReference(image)))
    throw new ClusterError(
      'TASK_INVALID',
      'the image is not a reference; write REGISTRY/NAME:TAG, with NAME in lower case',
    )
  const references = secrets.map(image === undefined ? parseExternalSecretReference : parseContainerSecretReference)
  const files = references.map(({ target }) => target)
  const identity = request.identity === undefined ? undefined : parseTaskIdentity(request.identity)
  const identityFiles = listIdentityFiles(identity).map(({ name }) => name)
  checkFiles(
    'task',
    [...files, ...identityFiles].map((name) => ({ name, uid: null, gid: null, mode: DEFAULT_FILE_MODE })),
  )
  const fields = {
    command,
    ...(identity === undefined ? {} : { identity }),
    ...(spec === undefined ? {} : { spec: JSON.stringify(spec) }),
    ...(handler === undefined ? {} : { handler }),
    ...(image === undefined ? {} : { image }),
    ...(service === undefined ? {} : { service: parseService(service) }),
    ...(secretSignal === undefined ? {} : { secretSignal: parseSignal(secretSignal) }),
    ...(stopGraceMs === undefined ? {} : { stopGraceMs }),
    ...(timeoutMs === undefined ? {} : { timeoutMs }),
  }
  const templates = await parseTaskTemplates(request.templates, [...files, ...identityFiles], command)
  const env = await parseTaskEnvironment(request.env, {
    secrets: files,
    identity: identityFiles,
    templates: Object.keys(templates.templates ?? {}),
  })
  if (image !== undefined && Object.values(env.env ?? {}).some((value) => filesOf(value).length > 0))
    throw secretInContainerEnvVarError()
  const task = { ...fields, ...templates, ...env, references }
  checkTaskDefinition(task, files)
  return task
}
