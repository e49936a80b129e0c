import { isDeepStrictEqual } from 'node:util'
import { isEmptyValue } from '@leastwise/base'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import {
  ClusterError,
  type Grantee,
  type ImportedSecrets,
  type OperationHandlerInput,
  type SecretImport,
  warnOnce,
} from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { secretCatalogue } from '@leastwise/secrets/catalogue/catalogue.ts'
import { type SecretSummary, secretByName } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { checkReach, type Reach, reachOf } from '@leastwise/secrets/catalogue/reach.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { MAX_SECRET_BYTES } from '@leastwise/secrets/limits.ts'
import { parseSecretName } from '@leastwise/secrets/secret-name.ts'
import { createId } from '@leastwise/tokens/id.ts'
import type { ManagerComponents } from '../ports/components.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { findGrant, granteesOf } from '../state/parts/secrets/grant-book.ts'
import { mayHaveLostVersions } from '../state/restores/last-restore.ts'
import { secretHasValue } from '../state/secrets/secret-queries.ts'
import { wordedError, wordingOfError } from '../state/wording/error-wording.ts'
import { mention, say } from '../state/wording/wording.ts'
import {
  buildGrantCommands,
  buildGrantSecretCommands,
  findGrantTarget,
  type GrantTarget,
  type NodeHostLookup,
} from './change-grants.ts'
import { checkSealing } from './check-sealing.ts'
import { parseRequestedRestrictions } from './create-secret.ts'
import { type EnvEntry, formatShortList, MAX_IMPORTED_SECRETS, readEnvFile, tooManyVariablesError } from './env-file.ts'
import { checkNotFromSource, toExternalSecret } from './sources/sourced-secrets.ts'

/**
 * Matches variable names that are safe to include in an error message. Names in mixed case are excluded, because the
 * last line of a Base64 secret can look like `NAME=` and be parsed as a name.
 */
const SAFE_TO_ECHO_NAME_PATTERN = /^(?:[A-Z0-9_.-]{1,80}|[a-z0-9_.-]{1,80})$/

const describeEntries = (entries: readonly EnvEntry[]): string =>
  formatShortList(
    entries.map(({ name, line }) => (SAFE_TO_ECHO_NAME_PATTERN.test(name) ? `${name} (line ${line})` : `line ${line}`)),
  )

function isInvalidName(name: string): boolean {
  try {
    parseSecretName(name)
    return false
  } catch {
    return true
  }
}

/** Throws if any variables cannot be stored as secrets. The error message identifies those variables. */
function checkEntries(entries: readonly EnvEntry[], prefix: string): void {
  if (isInvalidName(`${prefix}X`))
    throw new SecretsError(
      'SECRET_NAME_INVALID',
      'a prefix has at most 63 characters of a-z, A-Z, 0-9, dot, dash and underscore, with a letter or digit first; correct the prefix',
    )
  if (entries.length > MAX_IMPORTED_SECRETS) throw tooManyVariablesError()
  const invalid = entries.filter(({ name }) => isInvalidName(prefix + name))
  if (invalid.length > 0)
    throw new SecretsError(
      'SECRET_NAME_INVALID',
      `a secret name has at most 64 characters including any prefix, with a letter or digit at both ends; rename ${describeEntries(invalid)}`,
    )
  const unfit = entries.filter(({ value }) => isEmptyValue(value) || Buffer.byteLength(value) > MAX_SECRET_BYTES)
  if (unfit.length > 0)
    throw new SecretsError(
      'SECRET_VALUE_SIZE',
      `a secret is not empty, and has at most ${MAX_SECRET_BYTES} bytes; skip empty values with skipEmpty (--skip-empty), or correct or remove ${describeEntries(unfit)}`,
    )
  const byKey = new Map(entries.map((entry) => [entry.name.toLowerCase(), entry]))
  const twins = entries.filter((entry) => byKey.get(entry.name.toLowerCase()) !== entry)
  if (twins.length > 0)
    throw new SecretsError(
      'SECRET_EXISTS',
      `two names in the file differ only in upper and lower case; rename ${describeEntries(twins)}`,
    )
}

/** What an import does with each of its secrets. */
interface ImportRules {
  readonly reach: Reach
  readonly grant: GrantTarget | null
  readonly now: number
}

/** What an import does with one variable. */
interface ImportStep {
  readonly result: 'created' | 'unchanged' | 'updated'
  readonly commands: readonly ClusterCommand[]
}

/** Whether a zone or a node that the import does not name has the secret, by a grant or by the secret's zones. */
function belongsToOthers(state: ClusterState, secret: SecretSummary, { reach, grant }: ImportRules): boolean {
  const named = new Set<string | undefined>([...(reach.zones ?? []), grant?.to.zone ?? []].flat())
  const isOtherGrantee = ({ zone, nodeId }: Grantee): boolean =>
    nodeId === undefined
      ? !named.has(zone)
      : nodeId !== grant?.to.nodeId && !named.has(nodeOf(state.membership, nodeId)?.zone)
  const isOtherZone = (zone: string): boolean => !named.has(zone) && zone !== grant?.zone
  return granteesOf(state.grants, secret.id).some(isOtherGrantee) || secret.zones?.some(isOtherZone) === true
}

function planExistingSecret(
  state: ClusterState,
  before: SecretSummary,
  value: Uint8Array,
  rules: ImportRules,
): ImportStep {
  const { reach, grant, now } = rules
  checkSealing(state, before.id)
  if (!isDeepStrictEqual({ ...reachOf(before), ...reach }, reachOf(before)))
    throw new SecretsError('SECRET_EXISTS', 'the secret exists with other zones or services; remove it first')
  const isSame = secretHasValue(state.secrets, before.id, value)
  const isDone = grant === null || (isSame && findGrant(state.grants, before.id, grant.to) !== null)
  if (!isDone && belongsToOthers(state, before, rules))
    throw new SecretsError(
      'SECRET_EXISTS',
      'the secret belongs to another zone or node; import with a prefix, or change the secret with secret update and secret grant',
    )
  const grants = grant === null ? [] : buildGrantSecretCommands(state, before, grant, now)
  // After a restore, even an unchanged value needs a new version, because nodes may hold a lost value.
  const needsVersion = mayHaveLostVersions(state, before.id) && toExternalSecret(before) === null
  if (isSame && !needsVersion) return { result: 'unchanged', commands: grants }
  checkNotFromSource(before)
  const command = { type: 'update', id: before.id, value, now } as const
  // Each command is tested separately, because an error for the whole commit would not name the secret.
  for (const event of secretCatalogue.decide(state.secrets, command)) if ('value' in event) event.value?.fill(0)
  return { result: 'updated', commands: [...grants, { part: 'secrets', command }] }
}

function planVariable(state: ClusterState, name: string, value: Uint8Array, rules: ImportRules): ImportStep {
  const { reach, grant, now } = rules
  const before = secretByName(state.secrets, name)
  try {
    if (before !== null) return planExistingSecret(state, before, value, rules)
    const secret = { id: createId(systemRandom), name, ...reach }
    const grants = grant === null ? [] : buildGrantCommands(state, { ...secret, valueVersion: 1 }, grant, now)
    const command = { type: 'create', ...secret, value, labels: {}, now } as const
    return { result: 'created', commands: [{ part: 'secrets', command }, ...grants] }
  } catch (error) {
    if (before === null) throw error
    const wording = say`${mention('secret', before.name, { instead: name })}: ${wordingOfError(error)}`
    if (error instanceof SecretsError) throw wordedError(SecretsError, error.code, wording)
    if (error instanceof ClusterError) throw wordedError(ClusterError, error.code, wording)
    throw error
  }
}

/** An import without `zone` and `grant` may be meant for any zone. So it is not refused, but it gets a warning. */
function warnOfUpdatesInZones({ secrets }: ClusterState, updated: readonly string[]): void {
  const restricted = updated.filter((name) => secretByName(secrets, name)?.zones !== undefined)
  if (restricted.length > 0)
    warnOnce(
      'LEASTWISE_IMPORT_WITHOUT_ZONE',
      `an import without a zone has changed secrets that are restricted to zones: ${formatShortList(restricted)}; give each import its zone or grant, so that it cannot change the secrets of another zone`,
    )
}

/**
 * Returns the secrets of an .env file, and with `skipEmpty` the variables that it leaves out. The caller wipes the values.
 *
 * @throws the errors of `secrets.import` for an unfit file.
 */
export async function readImportedValues(
  content: Uint8Array,
  { prefix = '', skipEmpty = false }: SecretImport,
): Promise<
  { readonly values: readonly { readonly name: string; readonly value: Uint8Array }[] } & Pick<
    ImportedSecrets,
    'skipped'
  >
> {
  const all = await readEnvFile(content)
  const cutEntries = all.filter(({ isCut }) => isCut)
  if (cutEntries.length > 0)
    throw new ClusterError(
      'USAGE',
      `a # would end the value of ${describeEntries(cutEntries)}; put the value in quotes, or put a space before a comment`,
    )
  const entries = skipEmpty ? all.filter(({ value }) => !isEmptyValue(value)) : all
  checkEntries(entries, prefix)
  const values = entries.map(({ name, value }) => ({ name: prefix + name, value: new TextEncoder().encode(value) }))
  if (!skipEmpty) return { values }
  const skipped = all.flatMap(({ name, value, line }) =>
    !isEmptyValue(value) ? [] : SAFE_TO_ECHO_NAME_PATTERN.test(name) ? name : `line ${line}`,
  )
  return { values, skipped }
}

/** Creates or updates a secret for each variable of an .env file, in one commit. */
export async function importEnvFile(
  { store, now, presence }: Pick<ManagerComponents, 'now' | 'store'> & { readonly presence: NodeHostLookup },
  input: OperationHandlerInput<SecretImport & { readonly content: Uint8Array }>,
): Promise<ImportedSecrets> {
  const { content, grant } = input
  const reach = checkReach(parseRequestedRestrictions(input))
  const { values, ...left } = await readImportedValues(content, input)
  let steps: readonly ImportStep[] = []
  try {
    await store.commit((state) => {
      const rules = { reach, grant: grant === undefined ? null : findGrantTarget(state, grant, presence), now: now() }
      steps = values.map(({ name, value }) => planVariable(state, name, value, rules))
      return steps.flatMap(({ commands }) => commands)
    })
  } finally {
    for (const { value } of values) value.fill(0)
  }
  const namesOf = (result: ImportStep['result']): readonly string[] =>
    values.flatMap(({ name }, at) => (steps[at]?.result === result ? name : []))
  const imported = { created: namesOf('created'), updated: namesOf('updated'), unchanged: namesOf('unchanged') }
  if (reach.zones === undefined && grant === undefined) warnOfUpdatesInZones(store.state(), imported.updated)
  return { ...imported, ...left }
}
