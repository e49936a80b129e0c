import type { RegistryLogin } from '@leastwise/agent'
import { ClusterError, checkJsonText, decodeTextFile, warnOnce } from '@leastwise/contract'
import { readSecretFile } from '@leastwise/contract/read-file'
import { parseImage } from '@leastwise/trust'
import { getNestedField, parseJsonOrNull } from '../engine/engine-api.ts'
import { askCredentialHelper } from './credential-helper.ts'

/** What a `config.json` of Docker says about one registry. */
interface RegistryEntry {
  /** The registry as the file spells it. A credential helper knows the login by this text. */
  readonly key: string
  readonly login: RegistryLogin | null
}

const LOGINS_FILE_DESCRIPTION = 'the file with the logins for registries'
/** The key under which Docker stores the login for Docker Hub. */
const DOCKER_HUB_KEY = 'https://index.docker.io/v1/'

/** Returns the canonical host of a key such as `https://index.docker.io/v1/`, or of a canonical image name. */
export function registryHostOf(text: string): string {
  const [host = ''] = text
    .trim()
    .toLowerCase()
    .replace(/^https?:\/\//, '')
    .split('/', 1)
  // A word that is no registry becomes a namespace of Docker Hub, and must not give its login to Docker Hub.
  return /^([^/]+)\/a\/b$/.exec(parseImage(`${host}/a/b`)?.name ?? '')?.[1] ?? host
}

function textIn(value: unknown, name: string): string {
  const text = getNestedField(value, name)
  return typeof text === 'string' ? text : ''
}

function parseLogin(entry: unknown): RegistryLogin | null {
  const pair = /^([^:]*):(.*)$/s.exec(Buffer.from(textIn(entry, 'auth'), 'base64').toString())
  const [, username = textIn(entry, 'username'), password = textIn(entry, 'password')] = pair ?? []
  const [identityToken, registryToken] = [textIn(entry, 'identitytoken'), textIn(entry, 'registrytoken')]
  if ((username === '' || password === '') && identityToken === '' && registryToken === '') return null
  return {
    username,
    password,
    ...(identityToken === '' ? {} : { identityToken }),
    ...(registryToken === '' ? {} : { registryToken }),
  }
}

const entriesOf = (value: unknown): readonly (readonly [string, unknown])[] =>
  typeof value === 'object' && value !== null ? Object.entries(value) : []

function readLoginFile(path: string) {
  const text = decodeTextFile(readSecretFile(path, LOGINS_FILE_DESCRIPTION), LOGINS_FILE_DESCRIPTION)
  const file = parseJsonOrNull(text)
  // Docker accepts a field that occurs twice. So the strict parser only names the line of a mistake.
  if (file === null) checkJsonText(text, LOGINS_FILE_DESCRIPTION)
  const [auths, store] = [getNestedField(file, 'auths'), textIn(file, 'credsStore')]
  const helpers = entriesOf(getNestedField(file, 'credHelpers'))
  // The older `.dockercfg` has its entries at the top.
  const given =
    auths === undefined ? entriesOf(file).filter(([, entry]) => parseLogin(entry) !== null) : entriesOf(auths)
  if ((typeof auths !== 'object' || auths === null) && given.length + helpers.length === 0 && store === '')
    throw new ClusterError('USAGE', `${LOGINS_FILE_DESCRIPTION} has no "auths"; name a config.json of docker login`)
  const entries = new Map<string, RegistryEntry>()
  for (const [key, entry] of given) {
    const [host, login] = [registryHostOf(key), parseLogin(entry)]
    if (login !== null || !entries.has(host)) entries.set(host, { key, login })
  }
  return { entries, store, helpers }
}

/** The message omits any user name and password that the name of the entry contains. */
const noPasswordMessage = (host: string, remedy: string): string =>
  `${LOGINS_FILE_DESCRIPTION} has no user and password for ${JSON.stringify(host.slice(host.lastIndexOf('@') + 1))}; ${remedy}`

/**
 * Returns the login for the registry of a canonical image name, if the file has one. As in Docker, a credential helper
 * comes before a password in the file.
 *
 * @throws ClusterError `USAGE` if the file is unreadable or open to all users, or if it has an entry for the registry
 * whose login cannot be found.
 */
export async function findRegistryLogin(path: string, name: string): Promise<RegistryLogin | undefined> {
  const host = registryHostOf(name)
  const { entries, store, helpers } = readLoginFile(path)
  const entry = entries.get(host)
  const ownKey = entry?.key ?? (host === 'docker.io' ? DOCKER_HUB_KEY : host)
  const [key, helper] = helpers.find(([each]) => registryHostOf(each) === host) ?? [ownKey, store]
  const answer = typeof helper === 'string' && helper !== '' ? await askCredentialHelper(helper, key) : {}
  const login = answer.login ?? entry?.login ?? undefined
  if (login === undefined && entry !== undefined)
    throw new ClusterError('USAGE', noPasswordMessage(host, answer.failure ?? 'run docker login, or remove that entry'))
  if (login === undefined && answer.failure !== undefined)
    warnOnce('LEASTWISE_CONTAINER', noPasswordMessage(host, answer.failure))
  return login
}

/**
 * @throws ClusterError `USAGE` if the file is unreadable or open to all users, or if none of its entries gives a login.
 */
export async function checkRegistryLogins(path: string): Promise<void> {
  const { entries } = readLoginFile(path)
  if (entries.size === 0 || [...entries.values()].some(({ login }) => login !== null)) return
  await Promise.any([...entries.keys()].map(async (host) => await findRegistryLogin(path, host))).catch(
    (error: unknown) => {
      throw (error as AggregateError).errors[0]
    },
  )
}
