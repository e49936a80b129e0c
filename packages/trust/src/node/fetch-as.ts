import { readObject } from '../json/read-json.ts'
import { readAnswer } from './bounded-answer.ts'

/** What a registry or a Notary server knows a user by. */
export interface Credentials {
  readonly username: string
  readonly password: string
}

const MAX_TOKEN_BYTES = 64 * 1024

const basic = ({ username, password }: Credentials): string =>
  `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`

/** What a server wants to see: the credentials themselves, or a token that another server gives for them. `null` if it cannot be had. */
async function answerTo(
  challenge: string,
  asked: URL,
  credentials: Credentials | undefined,
  signal: AbortSignal | null,
): Promise<string | null> {
  if (/^basic\b/i.test(challenge)) return credentials === undefined ? null : basic(credentials)
  const members = new Map([...challenge.matchAll(/(\w+)="([^"]*)"/g)].map(([, key = '', value = '']) => [key, value]))
  const realm = members.get('realm') ?? ''
  if (!/^bearer\b/i.test(challenge) || !URL.canParse(realm)) return null
  const url = new URL(realm)
  // Never send a password in the clear that has been sent over TLS so far.
  if (url.protocol !== 'https:' && url.protocol !== asked.protocol) return null
  for (const name of ['service', 'scope']) if (members.has(name)) url.searchParams.set(name, members.get(name) ?? '')
  const headers = credentials === undefined ? {} : { authorization: basic(credentials) }
  const answer = await fetch(url, { headers, signal })
  const text = await readAnswer(answer, MAX_TOKEN_BYTES)
  if (!answer.ok || text.length > MAX_TOKEN_BYTES) return null
  const { members: given } = readObject(text)
  const token = given.get('token') ?? given.get('access_token')
  return typeof token === 'string' ? `Bearer ${token}` : null
}

/** Fetches as Docker's clients do: without a name first, and with credentials or a token where the server asks for them. */
export function fetchAs(credentials: Credentials | undefined): (url: URL, init: RequestInit) => Promise<Response> {
  let authorization: string | null = null
  return async (url, init) => {
    const ask = async (): Promise<Response> => {
      const headers = new Headers(init.headers)
      if (authorization !== null) headers.set('authorization', authorization)
      return await fetch(url, { ...init, headers })
    }
    const first = await ask()
    const challenge = first.headers.get('www-authenticate')
    if (first.status !== 401 || challenge === null) return first
    authorization = await answerTo(challenge, url, credentials, init.signal ?? null)
    if (authorization === null) return first
    await first.body?.cancel()
    return await ask()
  }
}
