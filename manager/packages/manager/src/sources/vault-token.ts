import { readCredentialFile } from './credential-file.ts'
import type { SourceOffers } from './secret-source.ts'
import { sourceFailedError } from './source-failed.ts'
import { getNestedField, isAccessDenied, type SendVaultRequest, toServerError } from './vault-answers.ts'

/** The token with which a source reads Vault. */
export interface VaultToken {
  /** Returns null if there is no token. A Vault Agent then adds its own. */
  readonly current: () => Promise<string | null>
  readonly renew: NonNullable<SourceOffers['renewAccess']>
}

/** Matches a token that is valid in an HTTP header. */
const HEADER_SAFE_TOKEN_PATTERN = /^[\x21-\x7e]+$/

/** How often a token file is read. The interval is short because a new token in the file may expire soon. */
const TOKEN_FILE_POLL_MS = 1_000
const MIN_RENEWAL_PAUSE_MS = 250
/** The pause after Vault has refused a renewal. The renewal is retried, because a changed policy may allow it. */
const RETRY_AFTER_REFUSAL_MS = 30_000
const MAX_RENEWAL_PAUSE_MS = 3_600_000

function validateToken(token: string): string {
  if (HEADER_SAFE_TOKEN_PATTERN.test(token)) return token
  throw sourceFailedError('the source has no valid token for Vault; give the token alone, as Vault printed it')
}

/** Returns the only line of a token file that is not a comment, without surrounding quotes; null for an empty file. */
function parseTokenFile(text: string): string | null {
  const [line, ...more] = text
    .split(/[\r\n]+/)
    .map((each) => each.trim())
    .filter((each) => each !== '' && !each.startsWith('#'))
  if (more.length > 0) throw sourceFailedError('the token file of the source has several lines; leave only the token')
  return line === undefined ? null : validateToken(line.replace(/^(["'])(.*)\1$/, '$2'))
}

export function createVaultToken(
  { token, tokenFile }: { readonly token: string | undefined; readonly tokenFile: string | undefined },
  ask: SendVaultRequest,
): VaultToken {
  let last: string | null = null
  const current = async (): Promise<string | null> => {
    if (tokenFile === undefined) return token === undefined ? null : validateToken(token.trim())
    // The previous token is kept if the file is empty. A file that is rewritten in place is empty for a moment.
    last = parseTokenFile(await readCredentialFile(tokenFile, 'the token file of the source')) ?? last
    if (last === null) throw sourceFailedError('the token file of the source is empty; write a token into it')
    return last
  }

  /** Renews a token, and returns the time until its next renewal. */
  const extend = async (own: string, signal: AbortSignal): Promise<number> => {
    const answer = await ask('POST', 'auth/token/renew-self', { token: own, signal })
    if (isAccessDenied(answer)) return RETRY_AFTER_REFUSAL_MS
    // Status 400 or 404 means that the token is not renewable, such as a root token or a batch token.
    if (answer.status === 400 || answer.status === 404) return MAX_RENEWAL_PAUSE_MS
    if (answer.status !== 200) throw toServerError(answer)
    const seconds = getNestedField(answer.json, 'auth', 'lease_duration')
    if (typeof seconds !== 'number' || seconds <= 0) return RETRY_AFTER_REFUSAL_MS
    // Renewing at half of the lifetime leaves the other half for an outage.
    return Math.min(Math.max((seconds * 1000) / 2, MIN_RENEWAL_PAUSE_MS), MAX_RENEWAL_PAUSE_MS)
  }

  let renewed: { readonly token: string; readonly at: number; readonly dueAt: number } | null = null
  return {
    current,
    renew: async ({ signal, now }) => {
      const [own, at] = [await current(), now()]
      if (own === null) return MAX_RENEWAL_PAUSE_MS
      // After the clock was set back, the remaining time is unknown, so the token is renewed.
      if (renewed?.token !== own || at >= renewed.dueAt || at < renewed.at)
        renewed = { token: own, at, dueAt: at + (await extend(own, signal)) }
      return Math.min(renewed.dueAt - now(), tokenFile === undefined ? MAX_RENEWAL_PAUSE_MS : TOKEN_FILE_POLL_MS)
    },
  }
}
