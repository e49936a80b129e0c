import { ClusterError, errorCodeOf, validateOptions } from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { MAX_SECRET_BYTES } from '@leastwise/secrets/limits.ts'
import type { Secret } from '@leastwise/secrets/secret.ts'
import { createGroupedSource } from './grouped-source.ts'
import type { ReadingSource } from './secret-source.ts'
import { sourceFailedError } from './source-failed.ts'
import {
  findMountTypeError,
  isAccessDenied,
  looksLikeKvVersion1Answer,
  parseVaultAnswer,
  readSecretField,
  readSecretFields,
  type SendVaultRequest,
  type VaultAnswer,
} from './vault-answers.ts'
import { createVaultToken } from './vault-token.ts'
import { sendVerifiedRequest } from './verified-request.ts'

/** Options of {@link vaultSource}. */
export interface VaultSourceOptions {
  /** `https://HOST:PORT`. Plain HTTP is allowed only on this machine, for example to a Vault Agent. */
  readonly address: string
  /** The mount path of the engine. The default is `secret`. */
  readonly mount?: string
  readonly namespace?: string
  /** The roots for the server's certificate, in PEM. The default is the roots that Node trusts. */
  readonly serverRoots?: string
  /** The Vault token. A manager renews it for as long as Vault allows. */
  readonly token?: string
  /** An alternative to `token`: a file that holds only the token. A change of the file takes effect at once. */
  readonly tokenFile?: string
}

/**
 * The size limit for an answer from Vault. The limit fits the largest secret value and the other fields of the answer.
 * JSON escaping can make a value six times as large.
 */
const MAX_ANSWER_BYTES: number = 8 * MAX_SECRET_BYTES

/** The only hosts to which a token may be sent without TLS. */
const LOOPBACK_HOST_PATTERN = /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/

function parseVaultAddress(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : null
  const isPlain = url?.protocol === 'http:' && LOOPBACK_HOST_PATTERN.test(url.hostname)
  if (url === null || !(isPlain || url.protocol === 'https:') || url.pathname + url.search + url.hash !== '/')
    throw new ClusterError(
      'ADDRESS_INVALID',
      'the address of a Vault has to be https://HOST:PORT; http is allowed only for this machine',
    )
  return url
}

/** Encodes each segment of a path for a URL. Returns null for an invalid path. */
function encodePath(path: string): string | null {
  const parts = path.split('/')
  // Vault refuses a segment that ends in a dot. In a URL, `..` would also refer to the parent path. The space is the
  // only invisible character that Vault accepts.
  if (parts.some((part) => part === '' || part.endsWith('.') || /(?! )[\p{C}\p{Z}]/u.test(part))) return null
  return parts.map(encodeURIComponent).join('/')
}

/** Returns the `PATH` of `PATH#FIELD`; an empty string if there is no field. */
const pathWithoutField = (path: string): string => path.slice(0, Math.max(path.lastIndexOf('#'), 0))

/**
 * Reads from the key-value engine, version 2, of Vault or OpenBao. A path is `PATH#FIELD`, such as `db/prod#password`.
 * The field must be a string.
 *
 * The manager renews a `token` at the start, and then at half of its lifetime. The manager renews the token in a
 * `tokenFile` in the same way, and detects a new token in that file within a second. Without either option, a Vault
 * Agent on the same machine supplies the token. Renewal needs the path `auth/token/renew-self`, which Vault's `default`
 * policy allows. No renewal goes beyond a token's maximum lifetime. So use a periodic token
 * (`vault token create -period=24h -policy=…`), or let an agent write new tokens into the file.
 *
 * After status 429, or 503 with `Retry-After`, the manager sends no request to that source for the time in
 * `Retry-After`, but for at most one hour. After a 429 without that header, the manager pauses for 1, 2 and then 4
 * seconds. A request waits up to 10 seconds for the end of a pause, and fails if the pause is longer.
 *
 * @throws ClusterError `ADDRESS_INVALID`
 * @throws TypeError for an option that does not exist.
 */
export function vaultSource(options: VaultSourceOptions): ReadingSource {
  const {
    mount = 'secret',
    namespace,
    serverRoots,
    token,
    tokenFile,
    ...given
  } = validateOptions('vaultSource', options, {
    address: 'a string',
    mount: 'a string?',
    namespace: 'a string?',
    serverRoots: 'a string?',
    token: 'a string?',
    tokenFile: 'a string?',
  })
  if (token !== undefined && tokenFile !== undefined) throw new TypeError('vaultSource takes token or tokenFile')
  const address = parseVaultAddress(given.address)
  const engine = encodePath(mount.replace(/^\/|\/$/g, ''))
  if (engine === null) throw new TypeError("vaultSource: mount has to be a path, such as 'secret'")
  const ask: SendVaultRequest = async (method, path, { token: own, signal }) => {
    const headers = {
      // Vault agents and proxies may require this header, so that web pages cannot send requests to them.
      'x-vault-request': 'true',
      ...(own === null ? {} : { 'x-vault-token': own }),
      ...(namespace === undefined ? {} : { 'x-vault-namespace': namespace }),
    }
    const url = new URL(`/v1/${path}`, address)
    const asked = { method, headers, maxBytes: MAX_ANSWER_BYTES, signal, hasSecret: true, keepAlive: true }
    const answer = await sendVerifiedRequest(url, serverRoots, asked).catch((error: unknown) => {
      signal.throwIfAborted()
      if (error instanceof ClusterError) throw error
      const code = errorCodeOf(error) ?? 'no answer'
      throw sourceFailedError(`Vault cannot be reached (${code}); check its address and its certificate`, error)
    })
    return parseVaultAnswer(answer)
  }
  const access = createVaultToken({ token, tokenFile }, ask)

  const get = async (path: string, signal: AbortSignal): Promise<VaultAnswer> => {
    const first = await access.current()
    const answer = await ask('GET', path, { token: first, signal })
    // If access is denied, the token is read again. A Vault Agent may have replaced the token while the request was in
    // progress.
    const second = isAccessDenied(answer) ? await access.current() : first
    return second === first ? answer : await ask('GET', path, { token: second, signal })
  }

  let isVersion2 = false
  /**
   * Checks the engine's version. An engine of version 1 answers as if the secret were missing or forbidden, so only the
   * mount's description shows the real cause.
   */
  const checkEngine = async (signal: AbortSignal): Promise<void> => {
    const answer = await get(`sys/internal/ui/mounts/${engine}`, signal).catch(() => null)
    signal.throwIfAborted()
    if (answer?.status !== 200) return
    const fault = findMountTypeError(answer)
    if (fault !== null) throw fault
    isVersion2 = true
  }

  const readGroup = async (paths: readonly string[], signal: AbortSignal): Promise<readonly (Error | Secret)[]> => {
    const where = encodePath(pathWithoutField(paths[0] ?? ''))
    if (where === null)
      throw new SecretsError('SECRET_UNKNOWN', 'a path in Vault is PATH#FIELD, such as db/prod#password; correct it')
    const answer = await get(`${engine}/data/${where}`, signal)
    if (!isVersion2 && looksLikeKvVersion1Answer(answer)) await checkEngine(signal)
    const fields = readSecretFields(answer)
    isVersion2 = true
    return paths.map((path) => readSecretField(fields, path.slice(path.lastIndexOf('#') + 1)))
  }

  const server = LOOPBACK_HOST_PATTERN.test(address.hostname) ? `localhost:${address.port}` : address.host
  // Vault treats a namespace as a prefix of the path.
  const base = [server, ...`${namespace ?? ''}/${mount}`.split('/').filter((part) => part !== '')].join('/')
  return {
    ...createGroupedSource(pathWithoutField, readGroup),
    locate: async (path) => await Promise.resolve(`vault://${base}/${path}`),
    renewAccess: access.renew,
  }
}
