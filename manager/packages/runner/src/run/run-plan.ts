import { identityFileIdAt } from '@leastwise/agent'
import {
  allowShellValues,
  ClusterError,
  containerTemplateAccess,
  DEFAULT_STOP_GRACE_MS,
  type IdentityFile,
  listIdentityFiles,
  parseSignal,
  parseTaskEnvironment,
  parseTaskIdentity,
  parseTaskTemplates,
  type TaskDefinitionRequest,
} from '@leastwise/contract'
import { parseReference } from '@leastwise/contract/secrets/parse-reference.ts'
import { parseService } from '@leastwise/contract/secrets/parse-service.ts'
import { filesOf } from '@leastwise/contract/secrets/templates/template.ts'
import { type DeliveryPlan, planDelivery } from '@leastwise/secrets/delivery/delivery-plan.ts'
import type { FileOwner } from '@leastwise/secrets/ports.ts'
import { DEFAULT_FILE_MODE } from '@leastwise/secrets/reference.ts'
import type { Template } from '@leastwise/secrets/templates/placeholder.ts'

/** What `leastwise run` starts and delivers. All of it comes from the command line, and nothing from a manager. */
export interface RunRequest extends TaskDefinitionRequest {
  readonly service: string | undefined
  /** The name of the file for the CA certificates. */
  readonly bundle: string | undefined
  /** The directory in which the files appear. By default they get a new one. */
  readonly directory: string | undefined
  /** Whether values are sealed. A `.env` template then refuses a value that could set further variables. */
  readonly isSealed: boolean
}

/** A validated {@link RunRequest}. */
export interface RunPlan extends Pick<RunRequest, 'directory' | 'service'> {
  /** Empty for a sidecar. */
  readonly command: readonly string[]
  readonly files: DeliveryPlan
  /** The names of the secrets, by their ids in `files`. */
  readonly secretNames: ReadonlyMap<string, string>
  /** The identity files, by their ids in `files`. */
  readonly identityFiles: ReadonlyMap<string, IdentityFile>
  /** The id of the file with the CA certificates in `files`. */
  readonly bundleId: string | null
  readonly identityAccess: FileOwner
  /** Whether other users may enter the directory. Each file is then protected by its own mode. */
  readonly isShared: boolean
  readonly templates: ReadonlyMap<string, Template>
  readonly variables: ReadonlyMap<string, Template>
  readonly secretSignal: NodeJS.Signals | null
  readonly graceMs: number
}

const PRIVATE: FileOwner = { uid: null, gid: null, mode: DEFAULT_FILE_MODE }

/** @throws the errors with which a manager refuses such a task, and ClusterError `USAGE`. */
export async function planRun(request: RunRequest): Promise<RunPlan> {
  const { bundle, command = [], directory, identity = {}, secretSignal, service } = request
  const references = (request.secrets ?? []).map(parseReference)
  if (references.some(({ version }) => version !== undefined))
    throw new ClusterError('USAGE', 'a grant gives the current value of a secret; leave version out')
  if (service !== undefined) parseService(service)
  const identityFiles = listIdentityFiles(identity)
  if (identityFiles.length > 0) parseTaskIdentity(identity)
  if (bundle !== undefined) parseTaskIdentity({ ...identity, certificate: bundle })
  const renewedNames = [...identityFiles.map(({ name }) => name), ...(bundle === undefined ? [] : [bundle])]
  const identityAccess = { ...PRIVATE, uid: identity.uid ?? null }
  const idOf = (name: string): string =>
    `secret-${references.findIndex(({ source }) => source.toLowerCase() === name.toLowerCase())}`
  const plain = [
    ...references.map(({ source, ...file }) => ({ ...file, secretId: idOf(source) })),
    ...renewedNames.map((target, at) => ({ ...identityAccess, target, secretId: identityFileIdAt(at) })),
  ]
  const targets = plain.map(({ target }) => target)
  const parsed = await parseTaskTemplates(request.templates, targets, command)
  const templates = new Map(Object.entries(parsed.templates ?? {}))
  const { env = {} } = await parseTaskEnvironment(request.env, {
    secrets: targets.slice(0, references.length),
    identity: targets.slice(references.length),
    templates: [...templates.keys()],
  })
  const rendered = [...templates].map(([target, template], at) => {
    const sources = plain.filter((file) => filesOf(template).includes(file.target))
    return {
      ...(sources.length === 0 ? PRIVATE : containerTemplateAccess(sources)),
      target,
      secretId: `template-${at}`,
    }
  })
  const files = planDelivery('files', [...plain, ...rendered], null)
  if (files.files.some(({ name }) => name.startsWith('..')))
    throw new ClusterError('USAGE', 'the names that begin with two dots are reserved; choose another name for the file')
  const isShared = [...plain, identityAccess].some(
    ({ uid, gid, mode }) => (uid ?? gid) !== null || (directory !== undefined && (mode & 0o077) !== 0),
  )
  return {
    command,
    directory,
    service,
    files: { ...files, directory: { ...PRIVATE, mode: isShared ? 0o555 : 0o500 } },
    secretNames: new Map(references.map(({ source }) => [idOf(source), source])),
    identityFiles: new Map(identityFiles.map((file, at) => [identityFileIdAt(at), file])),
    bundleId: bundle === undefined ? null : identityFileIdAt(identityFiles.length),
    identityAccess,
    isShared,
    templates: request.isSealed ? templates : allowShellValues(templates, command),
    variables: new Map(Object.entries(env)),
    secretSignal: secretSignal === undefined ? null : parseSignal(secretSignal),
    graceMs: request.stopGraceMs ?? DEFAULT_STOP_GRACE_MS,
  }
}
