import { type Clock, createDeadline, joinSignals, type Notifier } from '@leastwise/base'
import {
  type Abortable,
  asError,
  ClusterError,
  errorCodeOf,
  MAX_SECRETS_READ_WITHOUT_TASK,
  refuseUndefinedOptions,
  validateOptions,
} from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { Secret } from '@leastwise/secrets/secret.ts'
import type { GrantedNames } from './granted-names.ts'
import type { GrantedSecretStore } from './granted-values.ts'
import {
  FIRST_READ_TIMEOUT_MS,
  managerUnreachableError,
  RETRY_PAUSE_MS,
  tooManySecretsError,
} from './secret-requests.ts'

/** Options of `secrets.env`. */
export interface SecretEnvOptions extends Abortable {
  /** Reads only the secrets whose names begin with this text, and removes the text from the names. Case is ignored. */
  readonly prefix?: string
}

/** The result must fit into one message between the processes of a node, even if JSON escapes each byte. */
// Limit: values of one `secrets.env` together. Beyond it: `INPUT_TOO_LARGE`.
const MAX_ENV_BYTES = 1024 * 1024

const PREFIX_PATTERN = /^[\w.-]{0,63}$/

/** Validates the options, and returns the prefix in lower case. */
export function validateEnvOptions(options: SecretEnvOptions): { prefix: string; signal: AbortSignal | undefined } {
  const call = 'node.secrets.env'
  const { signal, ...rest } = validateOptions(call, options, { prefix: 'a string?', signal: 'an AbortSignal?' })
  // A prefix from a variable that is not set would select every secret.
  refuseUndefinedOptions(call, rest)
  const { prefix = '' } = rest
  if (PREFIX_PATTERN.test(prefix)) return { prefix: prefix.toLowerCase(), signal }
  throw new SecretsError(
    'SECRET_NAME_INVALID',
    'a prefix has at most 63 characters of a-z, A-Z, 0-9, dot, dash and underscore; correct the prefix',
  )
}

function decodeValue(name: string, value: Secret): string {
  try {
    return value.expose((bytes) => new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes))
  } catch {
    throw new ClusterError(
      'USAGE',
      `the secret ${name} is not UTF-8 text; read it with secrets.get, and give secrets.env a prefix that leaves it out`,
    )
  }
}

/** Converts secrets to variables. Each name loses its first `prefixLength` characters. */
function toVariables(
  secrets: readonly (readonly [name: string, value: Secret])[],
  prefixLength: number,
): Record<string, string> {
  if (secrets.reduce((sum, [, value]) => sum + value.expose(({ length }) => length), 0) > MAX_ENV_BYTES)
    throw new ClusterError(
      'INPUT_TOO_LARGE',
      `secrets.env returns at most ${MAX_ENV_BYTES} bytes; give it a prefix, and read large secrets with secrets.get`,
    )
  return Object.fromEntries(secrets.map(([name, value]) => [name.slice(prefixLength), decodeValue(name, value)]))
}

interface EnvReaderOptions {
  readonly granted: GrantedNames
  readonly values: Pick<GrantedSecretStore, 'find'>
  /** Requests a value until it is in memory. */
  readonly load: (name: string, signal: AbortSignal) => Promise<unknown>
  /** Notifies at each new session and each assignment set. */
  readonly received: Notifier
  readonly clock: Clock
  /** Aborts when the node closes. */
  readonly closed: AbortSignal
}

/** Returns the function `secrets.env`. */
export function createEnvReader({ granted, values, load, received, clock, closed }: EnvReaderOptions) {
  const listNames = async (prefix: string, signal: AbortSignal): Promise<readonly string[]> => {
    using patience = createDeadline(signal, FIRST_READ_TIMEOUT_MS, clock)
    for (;;) {
      signal.throwIfAborted()
      if (patience.signal.aborted) throw managerUnreachableError()
      const names = await granted.list(prefix, patience.signal).catch(() => 'no-answer' as const)
      if (typeof names !== 'string') return names.filter(({ length }) => length > prefix.length)
      if (names === 'too-old')
        throw new ClusterError('MANAGER_TOO_OLD', 'the manager lists no granted secrets; update it, or use secrets.get')
      using retry = createDeadline(patience.signal, RETRY_PAUSE_MS, clock)
      await received.wait(retry.signal)
    }
  }
  const loadUnlessRevoked = async (name: string, signal: AbortSignal): Promise<void> => {
    await load(name.toLowerCase(), signal).catch((error: unknown) => {
      const code = errorCodeOf(error)
      if (code === 'SECRET_EXPIRED') throw new SecretsError(code, `${name}: ${asError(error).message}`)
      if (code !== 'SECRET_NOT_GRANTED') throw error
    })
  }
  return async (options: SecretEnvOptions = {}): Promise<Record<string, string>> => {
    const { prefix, signal: given } = validateEnvOptions(options)
    using joined = joinSignals(closed, given)
    const { signal } = joined
    const names = await listNames(prefix, signal)
    if (names.length > MAX_SECRETS_READ_WITHOUT_TASK) throw tooManySecretsError()
    await Promise.all(names.map(async (name) => await loadUnlessRevoked(name, signal)))
    signal.throwIfAborted()
    granted.noteRead(prefix, names)
    // The values are taken in one step, so that an update cannot come between two of them.
    const current = names.flatMap((name) => {
      const found = values.find(name.toLowerCase())
      found?.secret.uptake.read(found.id)
      return found === null ? [] : [[name, found.value] as const]
    })
    return toVariables(current, prefix.length)
  }
}
