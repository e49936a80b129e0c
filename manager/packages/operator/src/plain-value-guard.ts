import {
  type AnyOperation,
  ClusterError,
  createSecret,
  decodeTextFile,
  encodeRequest,
  errorCodeOf,
  importSecrets,
  inspectSecret,
  listSecrets,
  offerSecretValue,
  type SecretAnswer,
  updateSecret,
} from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { readAllListPages, sendCall } from './client.ts'
import type { RemoteManager } from './remote-manager.ts'

// A manager refuses a plain value for a sealed secret, but it has seen the value by then. So a client asks first.

type Target = string | RemoteManager

/** The fields by which the operations for secrets name a secret, and carry a value. */
export interface PlainChange {
  readonly name?: string
  readonly secret?: string
  readonly from?: string
  readonly replace?: boolean
  readonly isSealed?: boolean
  readonly content?: Uint8Array
  readonly prefix?: string
}

/** Finds each line that may begin a variable of an .env file. A line within a quoted value may match, too. */
const VARIABLE_NAME_PATTERN = /^[^\S\r\n]*(?:export[^\S\r\n]+)?([\w.-]+)[^\S\r\n]*[=:]/gm

/** A file that is not UTF-8 is refused, because a sealed name in it would not be found, and its value would be sent. */
function listVariableNames(content: Uint8Array): readonly string[] {
  const matches = decodeTextFile(content, 'the .env file').matchAll(VARIABLE_NAME_PATTERN)
  return Array.from(matches, ([, variable = '']) => variable)
}

const sealedSecretError = (name: string, code: 'SECRET_EXISTS' | 'SECRET_SEALED' = 'SECRET_SEALED'): Error => {
  const message = `${name}: the secret is sealed, so no value was sent; use secret seal, or give --trust DIR and --zone ZONE to secret rotate and secret import`
  return code === 'SECRET_SEALED' ? new ClusterError(code, message) : new SecretsError(code, message)
}

/** Whether an operation carries a value that the manager can read, or replaces a secret. */
export const isPlainChange = (operation: AnyOperation, { isSealed, from, replace }: PlainChange): boolean =>
  [createSecret, updateSecret, offerSecretValue, importSecrets].some(({ path }) => path === operation.path) &&
  isSealed !== true &&
  (from === undefined || replace === true)

/**
 * Refuses a plain change that names one of the sealed secrets.
 *
 * @throws ClusterError `SECRET_SEALED`; SecretsError `SECRET_EXISTS` for a new secret without `replace`.
 */
export function refuseSealedNames(sealed: readonly string[], change: PlainChange): void {
  if (sealed.length === 0) return
  const { content, prefix = '', name, secret, replace = false } = change
  const names = content === undefined ? [name ?? secret ?? ''] : listVariableNames(content).map((one) => prefix + one)
  const changed = new Set(names.map((one) => one.toLowerCase()))
  const found = sealed.find((one) => changed.has(one.toLowerCase()))
  if (found !== undefined)
    throw sealedSecretError(found, name === undefined || replace ? 'SECRET_SEALED' : 'SECRET_EXISTS')
}

/** Asks the manager for the sealed secrets that a change could name. The result has the names as the change gives them. */
export async function askForSealedNames(
  target: Target,
  { name, secret = name }: PlainChange,
  signal?: AbortSignal,
): Promise<readonly string[]> {
  if (secret === undefined) {
    const all = await readAllListPages<SecretAnswer>(target, { list: listSecrets.path, filters: [] }, signal)
    return all.flatMap((one) => (one.sealed === true ? one.name : []))
  }
  try {
    const found = await sendCall<SecretAnswer>(target, encodeRequest(inspectSecret, { secret }), signal)
    return found.sealed === true ? [secret] : []
  } catch (error) {
    if (errorCodeOf(error) === 'NOT_FOUND' || errorCodeOf(error) === 'SECRET_NAME_INVALID') return []
    throw error
  }
}
