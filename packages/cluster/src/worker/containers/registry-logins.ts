import { ClusterError } from '../../errors.ts'
import { readSecretFile } from '../../system/read-file.ts'
import { decodeText } from '../../system/typed-text.ts'
import { fieldOf, parseJsonOrNull } from './engine-api.ts'

export interface RegistryLogin {
  readonly username: string
  readonly password: string
}

const FILE_NAME = 'the file with the logins for registries'
const DOCKER_HUB = /^(?:index\.|registry-1\.)?docker\.io$/

/** Returns the host of a key such as `https://index.docker.io/v1/`, or of a canonical image name. */
export const registryHostOf = (text: string): string =>
  (text.replace(/^https?:\/\//, '').split('/', 1)[0] ?? '').toLowerCase().replace(DOCKER_HUB, 'docker.io')

function parseLogin(entry: unknown): RegistryLogin | null {
  const auth = fieldOf(entry, 'auth')
  const pair = typeof auth === 'string' ? Buffer.from(auth, 'base64').toString() : ''
  const [, username, password] = /^([^:]+):(.+)$/s.exec(pair) ?? []
  return username === undefined || password === undefined ? null : { username, password }
}

/**
 * Reads the logins in a `config.json` of Docker, by the host of their registry.
 *
 * @throws ClusterError `USAGE` if the file is unreadable, open to all users, or has an entry without a password.
 */
export function readRegistryLogins(path: string): ReadonlyMap<string, RegistryLogin> {
  const auths = fieldOf(parseJsonOrNull(decodeText(readSecretFile(path, FILE_NAME))), 'auths')
  const invalid = (): ClusterError =>
    new ClusterError(
      'USAGE',
      `${FILE_NAME} needs a user and a password in each entry of "auths"; write it by docker login without a credential helper`,
    )
  if (typeof auths !== 'object' || auths === null) throw invalid()
  return new Map(
    Object.entries(auths).map(([key, entry]) => {
      const login = parseLogin(entry)
      if (login === null) throw invalid()
      return [registryHostOf(key), login]
    }),
  )
}
