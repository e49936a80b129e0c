import type { HttpResponse } from '@leastwise/mtls/http/send-request.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { Secret } from '@leastwise/secrets/secret.ts'
import { sourceFailedError } from './source-failed.ts'

type JsonObject = Readonly<Record<string, unknown>>

/** An answer from Vault. Error messages never quote it, since it may hold a secret value. */
export interface VaultAnswer {
  readonly status: number
  /** The parsed body; null if it is not a JSON object. */
  readonly json: JsonObject | null
  /** The value of the header `Retry-After`; null if that header is missing or invalid. */
  readonly retryAfterMs: number | null
}

/** Sends one request to a path below `/v1/`. */
export type SendVaultRequest = (
  method: 'GET' | 'POST',
  path: string,
  options: { readonly token: string | null; readonly signal: AbortSignal },
) => Promise<VaultAnswer>

const isObject = (value: unknown): value is JsonObject =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/**
 * Returns a nested field of parsed JSON, given the property names that lead to it; undefined if the field does not
 * exist.
 */
export const getNestedField = (value: unknown, ...names: readonly string[]): unknown =>
  names.reduce((at, name) => (isObject(at) && Object.hasOwn(at, name) ? at[name] : undefined), value)

function parseRetryAfter({ 'retry-after': after = '', date = '' }: HttpResponse['headers']): number | null {
  // If `Retry-After` is a date, the pause is computed from the server's own time. So the local clock does not have to
  // match the server's clock.
  const ms = /^\d+(?:\.\d+)?$/.test(after) ? Number(after) * 1000 : Date.parse(after) - Date.parse(date)
  return Number.isNaN(ms) ? null : Math.max(ms, 0)
}

/** Parses an answer and wipes its body. */
export function parseVaultAnswer({ status, headers, body }: HttpResponse): VaultAnswer {
  let json: unknown = null
  try {
    json = JSON.parse(body.toString())
  } catch {
    // The parser's error is dropped, because its message may contain a secret value.
  }
  body.fill(0)
  return { status, json: isObject(json) ? json : null, retryAfterMs: parseRetryAfter(headers) }
}

function hasErrorContaining({ json }: VaultAnswer, words: string): boolean {
  const errors = getNestedField(json, 'errors')
  return Array.isArray(errors) && errors.some((error) => typeof error === 'string' && error.includes(words))
}

export const isAccessDenied = ({ status }: VaultAnswer): boolean => status === 401 || status === 403

const isTokenInvalid = (answer: VaultAnswer): boolean =>
  isAccessDenied(answer) && hasErrorContaining(answer, 'invalid token')

/** Whether Vault's answer could be caused by a key-value secrets engine of version 1. */
export const looksLikeKvVersion1Answer = (answer: VaultAnswer): boolean =>
  answer.status === 404
    ? getNestedField(answer.json, 'data') === undefined
    : isAccessDenied(answer) && !isTokenInvalid(answer)

const mountIsKvVersion1Error = (): Error =>
  sourceFailedError(
    'the mount is a key-value engine of version 1 (KV v1); name a mount of version 2, or run vault kv enable-versioning MOUNT, after which all its clients and policies need new paths',
  )

const mountIsNotKvVersion2Error = (): Error =>
  sourceFailedError('the mount is not a key-value engine of version 2; name another mount')

/** Returns an error if the mount in the answer is not a key-value engine of version 2; otherwise null. */
export function findMountTypeError({ json }: VaultAnswer): Error | null {
  const type = getNestedField(json, 'data', 'type')
  if (type === undefined || getNestedField(json, 'data', 'options', 'version') === '2') return null
  return type === 'kv' || type === 'generic' ? mountIsKvVersion1Error() : mountIsNotKvVersion2Error()
}

/** Returns the error for an HTTP status that concerns the server, not the requested path. */
export function toServerError(answer: VaultAnswer): Error {
  const { status, retryAfterMs } = answer
  if (status >= 300 && status < 400)
    return sourceFailedError(
      'Vault redirects to another address, which gets no token; give the address of the active server',
    )
  if (status === 429) {
    const limited = sourceFailedError('Vault limits the rate of requests (status 429); wait, or raise its quota')
    return Object.assign(limited, { retryAfterMs: retryAfterMs ?? 0 })
  }
  const fault = sourceFailedError(
    hasErrorContaining(answer, 'is sealed')
      ? 'Vault is sealed; it has to be unsealed'
      : `Vault answers with status ${status}; look at its log`,
  )
  return status === 503 && retryAfterMs !== null ? Object.assign(fault, { retryAfterMs }) : fault
}

/** Returns the reason why the newest version has no data; null if the answer gives none. */
function describeVersionDeletion({ json }: VaultAnswer): string | null {
  const metadata = getNestedField(json, 'data', 'metadata')
  if (getNestedField(metadata, 'destroyed') === true)
    return 'the newest version of the secret in Vault was destroyed; write a new version'
  const deletedAt = getNestedField(metadata, 'deletion_time')
  if (typeof deletedAt !== 'string' || deletedAt === '') return null
  return 'the newest version of the secret in Vault was deleted; undelete it, or write a new version'
}

/** Returns the secret's fields from the answer to a read. */
export function readSecretFields(answer: VaultAnswer): JsonObject {
  const { status, json } = answer
  if (isAccessDenied(answer))
    throw new SecretsError(
      'SECRET_NOT_GRANTED',
      isTokenInvalid(answer)
        ? 'the token for Vault has expired, was revoked or is wrong; give the source a new token'
        : 'Vault does not let this token read this path; check its policy, and whether it has expired',
    )
  if (status !== 200 && status !== 404) throw toServerError(answer)
  const fields = getNestedField(json, 'data', 'data')
  if (status === 200 && isObject(fields)) return fields
  const deletion = describeVersionDeletion(answer)
  if (deletion !== null) throw new SecretsError('SECRET_UNKNOWN', deletion)
  if (status === 404)
    throw new SecretsError(
      'SECRET_UNKNOWN',
      hasErrorContaining(answer, 'no handler for route')
        ? 'Vault has no engine at this mount; check the mount and the namespace of the source'
        : 'Vault has no secret at this path; write the path without the mount and without data/',
    )
  if (json === null) throw sourceFailedError('the answer of the server is not a JSON object; check that it is a Vault')
  throw isObject(json['data']) && fields === undefined ? mountIsKvVersion1Error() : mountIsNotKvVersion2Error()
}

export function readSecretField(fields: JsonObject, name: string): Error | Secret {
  const field = getNestedField(fields, name)
  if (typeof field === 'string') return new Secret(new TextEncoder().encode(field))
  return field === undefined
    ? new SecretsError('SECRET_UNKNOWN', 'the secret in Vault has no such field; add the field, or name another one')
    : sourceFailedError('the field in Vault is not a string; write it there in quotes, or name another field')
}
