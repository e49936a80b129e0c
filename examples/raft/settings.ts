// The settings of a member, from the environment. The README has a table of them.

import { readFile } from 'node:fs/promises'

const { env } = process
const name = env.NODE_NAME ?? 'member'

export const DIRECTORY = `data/${name}`
export const ADMIN_SOCKET = `${DIRECTORY}/admin.sock`
export const UNLOCK_KEY_FILE = env.UNLOCK_KEY_FILE ?? `${name}.key`

export const readUnlockKey = (): Promise<string> => readFile(UNLOCK_KEY_FILE, 'utf8')

export const readBackupKey = (): Promise<string> => readFile(env.BACKUP_KEY_FILE ?? 'backup.key', 'utf8')

/** Returns the member's key, or the pair `[next, previous]` with which the SDK changes that key. */
export async function readUnlockKeys(): Promise<string | string[]> {
  const unlockKey = await readUnlockKey()
  if (env.PREVIOUS_KEY_FILE === undefined) return unlockKey
  return [unlockKey, await readFile(env.PREVIOUS_KEY_FILE, 'utf8')]
}

export function readLifetimeMs(): number {
  return 1000 * readInteger('CERTIFICATE_SECONDS', 90 * 86_400, 10, 365 * 86_400)
}

/** By default, a member listens at the address that it has given to the others. */
export function readListenAddresses(memberUrl: string) {
  const { hostname, port } = new URL(memberUrl)
  // A URL has an IPv6 address in brackets.
  const host = env.LISTEN_ADDRESS ?? hostname.replace(/^\[|\]$/g, '')
  return {
    forMembers: { host, port: readInteger('RAFT_PORT', Number(port || 443), 1, 65_535) },
    forWorkers: { host, port: readInteger('WORKER_PORT', 8443, 1, 65_535) },
  }
}

export function readOrigin(text: string): string {
  if (!URL.canParse(text) || new URL(text).protocol !== 'https:') {
    throw new Error('an address must have the form https://HOST:PORT')
  }
  return new URL(text).origin
}

function readInteger(variable: string, defaultValue: number, min: number, max: number): number {
  const value = Number(env[variable] ?? defaultValue)
  if (Number.isInteger(value) && value >= min && value <= max) return value
  throw new Error(`${variable} must be a whole number from ${min} to ${max}`)
}
