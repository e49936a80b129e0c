import { ClusterError } from '../../errors.ts'
import { readSecretFile } from '../../system/read-file.ts'
import { decodeText } from '../../system/typed-text.ts'
import { getNestedField, parseJsonOrNull } from './engine-api.ts'

export interface RegistryLogin {
  readonly username: string
  readonly password: string
}

const LOGINS_FILE_DESCRIPTION = 'the file with the logins for registries'
const DOCKER_HUB_HOST_PATTERN = /^(?:index\.|registry-1\.)?docker\.io$/

/** Returns the host of a key such as `https://index.docker.io/v1/`, or of a canonical image name. */
export const registryHostOf = (text: string): string =>
  (text.replace(/^https?:\/\//, '').split('/', 1)[0] ?? '').toLowerCase().replace(DOCKER_HUB_HOST_PATTERN, 'docker.io')

function parseLogin(entry: unknown): RegistryLogin | null {
  const auth = getNestedField(entry, 'auth')
  const pair = typeof auth === 'string' ? Buffer.from(auth, 'base64').toString() : ''
  const [, username, password] = /^([^:]+):(.+)$/s.exec(pair) ?? []
  return username === undefined || password === undefined ? null : { username, password }
}

/**
 * The error for a registry entry without a password. The message omits any user name and password that the entry's name
 * contains.
 */
const noPasswordError = (host: string): ClusterError =>
  new ClusterError(
    'USAGE',
    `${LOGINS_FILE_DESCRIPTION} has no user and password for ${JSON.stringify(host.slice(host.lastIndexOf('@') + 1))}; run docker login without a credential helper, or remove that entry`,
  )

/** Returns the logins by the host of their registry. An entry without a password is null. */
function readLoginFileEntries(path: string): ReadonlyMap<string, RegistryLogin | null> {
  const auths = getNestedField(parseJsonOrNull(decodeText(readSecretFile(path, LOGINS_FILE_DESCRIPTION))), 'auths')
  if (typeof auths !== 'object' || auths === null)
    throw new ClusterError(
      'USAGE',
      `${LOGINS_FILE_DESCRIPTION} has no "auths"; write it by docker login without a credential helper`,
    )
  const entries = new Map<string, RegistryLogin | null>()
  for (const [key, entry] of Object.entries(auths)) {
    const host = registryHostOf(key)
    entries.set(host, parseLogin(entry) ?? entries.get(host) ?? null)
  }
  return entries
}

/**
 * Reads the logins in a `config.json` of Docker, by the host of their registry. It skips entries without a password.
 *
 * @throws ClusterError `USAGE` if the file is unreadable, open to all users, or has only entries without a password.
 */
export function readRegistryLogins(path: string): ReadonlyMap<string, RegistryLogin> {
  const entries = [...readLoginFileEntries(path)]
  const logins = new Map(entries.flatMap(([host, login]) => (login === null ? [] : [[host, login] as const])))
  if (logins.size === 0 && entries[0] !== undefined) throw noPasswordError(entries[0][0])
  return logins
}

/**
 * Returns the login for the registry of a canonical image name, if the file has one.
 *
 * @throws ClusterError `USAGE` if the file is unreadable or open to all users, or if that entry has no password.
 */
export function findRegistryLogin(path: string, name: string): RegistryLogin | undefined {
  const host = registryHostOf(name)
  const login = readLoginFileEntries(path).get(host)
  if (login === null) throw noPasswordError(host)
  return login
}
