import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { generateUnlockKey } from 'leastwise/tokens/node'
import type { Logger } from 'pino'

const MIN_PASSWORD_LENGTH = 16
const LOOPBACK_HOSTS = ['127.0.0.1', '[::1]', 'localhost']

export interface Settings {
  readonly databaseUrl: string | undefined
  /** Used only without `databaseUrl`. */
  readonly dataDirectory: string
  readonly listenAddress: string
  readonly port: number
  /** The addresses of the proxies whose header `X-Forwarded-For` names the client, separated by commas. */
  readonly proxyAddresses: string
  /** Where browsers and agents reach the application, such as `https://fleet.example`. */
  readonly origin: string
  readonly unlockKey: string
  readonly adminPassword: string
  readonly clusterId: string | undefined
}

export async function readSettings(env: NodeJS.ProcessEnv, log: Logger): Promise<Settings> {
  function optional(name: string): string | undefined {
    const value = env[name]?.trim()
    return value === '' ? undefined : value
  }

  const databaseUrl = optional('DATABASE_URL')
  const dataDirectory = optional('DATA_DIRECTORY') ?? 'data'

  /** Replicas must agree on these values. A single process can create them, and keep them in a file. */
  async function readSecret(name: string, file: string, create: () => string): Promise<string> {
    const value = optional(name)
    if (value !== undefined) return value
    if (databaseUrl !== undefined) throw new Error(`${name} is not set; with DATABASE_URL, each replica needs it`)
    const path = `${dataDirectory}/${file}`
    await mkdir(dataDirectory, { recursive: true, mode: 0o700 })
    if (!existsSync(path)) await writeFile(path, `${create()}\n`, { mode: 0o600, flag: 'wx', flush: true })
    log.info(`${name} is not set, so its value is in the file ${path}`)
    return new TextDecoder('utf-8', { fatal: true }).decode(await readFile(path)).trim()
  }

  const port = parsePort(optional('PORT') ?? '3000')
  const origin = parseOrigin(optional('ORIGIN') ?? `http://127.0.0.1:${port}`)
  const unlockKey = await readSecret('UNLOCK_KEY', 'unlock.key', generateUnlockKey)
  const adminPassword = await readSecret('ADMIN_PASSWORD', 'admin-password', () => randomBytes(16).toString('hex'))
  if (adminPassword.length < MIN_PASSWORD_LENGTH)
    throw new Error(`ADMIN_PASSWORD is too short; choose at least ${MIN_PASSWORD_LENGTH} random characters`)

  const listenAddress = optional('LISTEN_ADDRESS') ?? '127.0.0.1'
  const proxyAddresses = optional('PROXY_ADDRESSES') ?? 'loopback'
  const clusterId = optional('CLUSTER_ID')
  return {
    databaseUrl,
    dataDirectory,
    listenAddress,
    port,
    proxyAddresses,
    origin,
    unlockKey,
    adminPassword,
    clusterId,
  }
}

function parsePort(text: string): number {
  const port = Number(text)
  if (Number.isInteger(port) && port >= 1 && port <= 65_535) return port
  throw new Error('PORT is not a port; give a number from 1 to 65535')
}

/** The administrator's password and the agent's code travel to and from this address, so it needs TLS. */
function parseOrigin(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined
  const isLocal = url?.protocol === 'http:' && LOOPBACK_HOSTS.includes(url.hostname)
  const isSafe = url?.protocol === 'https:' || isLocal
  if (isSafe && url.pathname === '/') return url.origin
  throw new Error('ORIGIN is not usable; give an https address without a path, such as https://fleet.example')
}
