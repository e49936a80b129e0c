import { basename } from 'node:path'
import {
  ClusterError,
  decodeTextFile,
  parseDuration,
  type TaskDefinitionRequest,
  type TaskIdentity,
  type TemplateSource,
} from '@leastwise/contract'
import { type ParsedArguments, readListOption, readStringOption } from './command.ts'
import { splitNameAndValue, toRecordWithoutDuplicates } from './field-flags.ts'

/** Expands `NAME` to `source=NAME`. The secret's file then has the same name as the secret. */
const expandSecretReference = (given: string): string => (/[=,]/.test(given) ? given : `source=${given}`)

const TEMPLATE_USAGE = 'write a template as --template source=FILE[,target=FILE][,format=FORMAT]'

/**
 * Parses the value of `--template`, and reads the template file. The value may be a plain path. The rendered file in
 * the task then has the same name as the template file.
 */
async function readTemplateFlag(given: string): Promise<readonly [string, TemplateSource]> {
  const parts = (/[=,]/.test(given) ? given : `source=${given}`)
    .split(',')
    .map((part) => splitNameAndValue(part, TEMPLATE_USAGE))
  const { source, target, format, ...others } = Object.fromEntries(parts) as Partial<Record<string, string>>
  if (source === undefined || Object.keys(others).length > 0) throw new ClusterError('USAGE', TEMPLATE_USAGE)
  const { readLimitedFile } = await import('@leastwise/contract/read-file')
  const name = `the template ${source}`
  return [
    target ?? basename(source),
    {
      text: decodeTextFile(readLimitedFile(source, name), name),
      ...(format === undefined ? {} : { format }),
    },
  ]
}

function parseSpecFlag(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    throw new ClusterError('USAGE', `--spec takes JSON, such as '{"id":1}'`)
  }
}

/** Parses the flags for a task's identity. Returns null if none of these flags is given. */
function readTaskIdentityFlags(given: ParsedArguments): TaskIdentity | null {
  const [certificate, lifetime, uid] = ['certificate', 'identity-lifetime', 'identity-uid'].map((flag) => {
    const [value, ...more] = readListOption(given, flag)
    if (more.length > 0) throw new ClusterError('USAGE', `--${flag} is given twice; give it once`)
    return value
  })
  const jwts = readListOption(given, 'jwt').map((one) => splitNameAndValue(one, 'write a JWT as --jwt FILE=AUDIENCE'))
  if (uid !== undefined && !/^\d{1,10}$/.test(uid)) throw new ClusterError('USAGE', '--identity-uid takes a user id')
  const identity = {
    ...(jwts.length === 0 ? {} : { jwt: toRecordWithoutDuplicates(jwts, 'each JWT needs a file of its own') }),
    ...(certificate === undefined ? {} : { certificate }),
    ...(lifetime === undefined ? {} : { lifetimeMs: parseDuration(lifetime, '--identity-lifetime') }),
    ...(uid === undefined ? {} : { uid: Number(uid) }),
  }
  return Object.keys(identity).length === 0 ? null : identity
}

/**
 * Completes a task's input, whose simple fields were read from the flags of `TASK_DEFINITION_FIELDS`. Adds the command
 * after `--`, the spec, the identity and the templates. Also expands each secret `NAME` to `source=NAME`.
 *
 * @throws ClusterError `USAGE`
 */
export async function completeTaskInputFromFlags<Input extends TaskDefinitionRequest>(
  input: Input,
  given: ParsedArguments,
): Promise<Input & Required<Pick<TaskDefinitionRequest, 'command' | 'secrets' | 'templates'>>> {
  const spec = readStringOption(given, 'spec')
  const templates = await Promise.all(readListOption(given, 'template').map(readTemplateFlag))
  const identity = readTaskIdentityFlags(given)
  return {
    ...input,
    ...(identity === null ? {} : { identity }),
    ...(spec === undefined ? {} : { spec: parseSpecFlag(spec) }),
    command: given.rest,
    secrets: (input.secrets ?? []).map(expandSecretReference),
    templates: toRecordWithoutDuplicates(templates, 'each template needs a name of its own'),
  }
}

/** Like {@link completeTaskInputFromFlags}, but throws if the flags do not specify anything to run. */
export const completeTaskInputRequiringWork: typeof completeTaskInputFromFlags = async (input, given) => {
  if (given.rest.length === 0 && (input.handler ?? input.image ?? readStringOption(given, 'spec')) === undefined)
    throw new ClusterError('USAGE', 'the command is missing; put it after --')
  return await completeTaskInputFromFlags(input, given)
}

/** The flags with which a command takes a signed definition. */
export const SIGNED_WORK_FLAGS = [
  ['--signed NAME', 'take the definition that trust sign has signed under this name'],
  ['--trust DIR', 'with --signed: the directory of trust init; $LEASTWISE_TRUST unless given'],
] as const

/** Like {@link completeTaskInputRequiringWork}, but `--signed` may specify what to run. */
export const completeTaskInputOrSignedWork: typeof completeTaskInputFromFlags = async (input, given) => {
  const name = readStringOption(given, 'signed')
  if (name === undefined) {
    if (given.options['trust'] !== undefined) throw new ClusterError('USAGE', '--trust is for --signed; leave it out')
    return await completeTaskInputRequiringWork(input, given)
  }
  const { addSignedWork } = await import('./trust/signed-work.ts')
  return await addSignedWork(name, await completeTaskInputFromFlags(input, given), given)
}
