import { ClusterError, listOperationFields, runTask, type TaskRequest } from '@leastwise/contract'
import { parseExternalSecretReference, parseTask } from '@leastwise/manager'
import type { SignableWork } from '@leastwise/trust/node'
import { type ParsedArguments, readListOption, readStringOption } from '../command.ts'
import { flagNameOf, isRepeatableField, readFields } from '../field-flags.ts'
import { completeTaskInputRequiringWork } from '../work-flags.ts'

/**
 * The flags of the task fields that the manager chooses, and that a signature does not cover. Every other task field
 * must be a member of `SignableWork`. So a new field causes a compile error until it is added here or to
 * `SignableWork`.
 */
const TASK_FLAGS_OUTSIDE_SIGNATURE: Readonly<Record<Exclude<keyof TaskRequest, keyof SignableWork>, string>> = {
  nodeId: '--node',
  nodeLabels: '--node-label',
  key: '--key',
  spec: '--spec',
}

/** The options of `task run`. */
export const TASK_RUN_OPTIONS = {
  ...Object.fromEntries(
    listOperationFields(runTask).flatMap(([, field]) =>
      field.flag === undefined
        ? (field.flags ?? []).map(([flag]) => [flagNameOf(flag), { type: 'string', multiple: true }] as const)
        : [[flagNameOf(field.flag), { type: 'string', multiple: isRepeatableField(field) }] as const],
    ),
  ),
  wait: { type: 'boolean' },
} as const

/** The options of `trust sign` for work with sealed secrets. */
export const SEALED_WORK_OPTIONS = {
  sealed: { type: 'string', multiple: true },
  'open-output': { type: 'boolean' },
} as const

const isSecretNamePattern = (secret: string): boolean => !/[=,]/.test(secret)

/**
 * Validates the task definition as a manager would, so that no signature is published for a task that cannot be
 * created.
 */
async function validateWorkToSign(request: TaskRequest, patterns: readonly string[]): Promise<void> {
  const { secrets = [], templates, env, ...rest } = request
  const files = secrets.map((secret) => parseExternalSecretReference(secret).target)
  const permitted = [...new Set(patterns)].filter((file) => !files.includes(file) && !(file in (templates ?? {})))
  // If a secret pattern has a wildcard, the names of the secret files are unknown. Templates and variables refer to
  // those names, so they are not validated in that case.
  if (permitted.some((pattern) => !/^\w[\w.-]*$/.test(pattern))) await parseTask({ ...rest, secrets })
  else if (Object.keys({ ...templates, ...env }).length === 0) await parseTask(request)
  else await parseTask({ ...request, secrets: [...secrets, ...permitted.map((file) => `source=any,target=${file}`)] })
}

function checkSealedWorkFlags(given: ParsedArguments): void {
  const sealed = readListOption(given, 'sealed')
  if (sealed.length === 0) {
    if (given.options['open-output'] === undefined) return
    throw new ClusterError('USAGE', '--open-output is for work with --sealed; leave it out')
  }
  if (readStringOption(given, 'zone') === undefined)
    throw new ClusterError('USAGE', '--zone is missing; give the zone of the sealed secrets')
  if ([...sealed, ...readListOption(given, 'secret')].some((one) => isSecretNamePattern(one) && /[*?]/.test(one)))
    throw new ClusterError('USAGE', 'work with a sealed secret is signed exactly; name each secret, without a pattern')
}

/**
 * Converts the flags of `task run` to the task definition to sign. `--secret PATTERN` without further settings permits
 * all secrets that match the pattern. A task must match all other flags exactly.
 *
 * @throws ClusterError `USAGE` or `TASK_INVALID`
 */
export async function readWorkToSign(given: ParsedArguments): Promise<SignableWork> {
  const sealed = readListOption(given, 'sealed')
  checkSealedWorkFlags(given)
  // Work with a sealed secret is signed exactly, so a bare name is no pattern there.
  const patterns = sealed.length > 0 ? [] : readListOption(given, 'secret').filter(isSecretNamePattern)
  const input = readFields(runTask, given) as TaskRequest
  const request = await completeTaskInputRequiringWork(
    { ...input, secrets: [...sealed, ...(input.secrets ?? []).filter((one) => !patterns.includes(one))] },
    given,
  )
  if (request.spec !== undefined && request.handler === undefined)
    throw new ClusterError('USAGE', 'only a function with a name can be signed; add --handler NAME')
  await validateWorkToSign(request, patterns)
  const secrets = request.secrets.map(parseExternalSecretReference).map(({ source, from, target, uid, gid, mode }) => {
    const owner = { ...(uid === null ? {} : { uid }), ...(gid === null ? {} : { gid }) }
    return [target, { name: from ?? source, mode, ...owner }] as const
  })
  const signed = Object.entries(request).filter(([name]) => !Object.hasOwn(TASK_FLAGS_OUTSIDE_SIGNATURE, name))
  return {
    ...Object.fromEntries(signed),
    secrets: Object.fromEntries(secrets.slice(sealed.length)),
    ...(sealed.length === 0
      ? {}
      : {
          sealed: Object.fromEntries(secrets.slice(0, sealed.length)),
          openOutput: given.options['open-output'] === true,
        }),
    ...(patterns.length === 0 ? {} : { may: { secrets: patterns } }),
  }
}

/** Returns the flags that were given, and that a signature does not cover. */
export const listGivenFlagsOutsideSignature = (given: ParsedArguments): readonly string[] => [
  ...Object.values(TASK_FLAGS_OUTSIDE_SIGNATURE).filter((flag) => given.options[flagNameOf(flag)] !== undefined),
  ...(readListOption(given, 'secret').some((one) => /(?:^|,)version=/.test(one)) ? ['the version of a secret'] : []),
]
