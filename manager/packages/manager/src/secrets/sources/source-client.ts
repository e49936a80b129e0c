import { posix } from 'node:path'
import { type Clock, createBackoff, isEmptyValue, isError } from '@leastwise/base'
import { asError, errorCodeOf } from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { MAX_SECRET_BYTES } from '@leastwise/secrets/limits.ts'
import type { Secret } from '@leastwise/secrets/secret.ts'
import { wipeAllSecrets } from '../../sources/grouped-source.ts'
import type { LeasingSource, ReadingSource, SecretSource } from '../../sources/secret-source.ts'
import { readRetryAfterMs, sourceFailedError } from '../../sources/source-failed.ts'
import { createRequestScheduler, type RequestScheduler } from './request-scheduler.ts'
import { createSourceLease, type SourceLease } from './sourced-secrets.ts'

/** The value or the error of each `SOURCE:PATH` that was read. The caller must wipe the values. */
export type SourceReadResults = ReadonlyMap<string, Error | Secret>

/** A value from a source. */
export interface SourceValue {
  /** The value. The receiver must dispose of it. */
  readonly value: Secret
  /** The value's lease; null for a value that does not expire. */
  readonly lease: SourceLease | null
}

interface SourceClientBase {
  /** Returns the same string for all spellings of a path that differ only in slashes and dots. */
  readonly normalize: (from: string) => string
  readonly locate: (from: string) => Promise<string>
  /** Renews the source's credential until the manager stops. */
  readonly keepAccess: () => Promise<void>
}

export interface ReadingSourceClient extends SourceClientBase {
  readonly kind: 'reading'
  /**
   * Returns the name of the path's group. Paths in one group change together. Different sources never share a group.
   */
  readonly groupOf: (from: string) => string
  /** Reads the given paths of one group, each path once. An urgent read is sent before other reads. */
  readonly read: (froms: readonly string[], options: { readonly isUrgent: boolean }) => Promise<SourceReadResults>
}

export interface LeasingSourceClient extends SourceClientBase {
  readonly kind: 'leasing'
  readonly lease: (from: string) => Promise<SourceValue & { readonly lease: SourceLease }>
  /** Renews a lease. Returns null if the lease has ended. */
  readonly renew: (id: string) => Promise<SourceLease | null>
  readonly revoke: (id: string) => Promise<void>
}

/** The manager's client for one source. Each call has a timeout, and each error has an error code. */
export type SourceClient = LeasingSourceClient | ReadingSourceClient

const MAX_CONCURRENT_READS = 32
/**
 * The limit on concurrent lease requests. The limit is high because leases that were created together must be renewed
 * together.
 */
const MAX_CONCURRENT_LEASE_REQUESTS = 256
/** Ten years. A longer lease is renewed as if it were this long. */
const LONGEST_LEASE_MS: number = 3650 * 86_400_000
/** The shortest and the longest pause after a failed renewal of a source's credential. */
const CREDENTIAL_RETRY_PAUSES_MS = [250, 5_000] as const

const ERROR_CODES_WITH_SAFE_MESSAGES: ReadonlySet<string> = new Set([
  'SECRET_NOT_GRANTED',
  'SECRET_UNKNOWN',
  'SECRET_VALUE_SIZE',
  'SOURCE_FAILED',
  'USAGE',
])

/**
 * Converts an error of a source to an error with a code. Only known errors keep their message, because other messages
 * may contain a secret value.
 */
function sanitizeSourceError(error: unknown): Error {
  if (ERROR_CODES_WITH_SAFE_MESSAGES.has(errorCodeOf(error) ?? '')) return asError(error)
  if (readRetryAfterMs(error) !== null)
    return sourceFailedError('the source is busy and has asked for a pause; wait', error)
  return sourceFailedError('a source of secrets did not answer as it should; see whether it is well', error)
}

const throwSanitizedSourceError = (error: unknown): never => {
  throw sanitizeSourceError(error)
}

/**
 * Returns the value from a source if it is valid for a secret, and otherwise an error with a code. A value that is
 * empty or too large is wiped.
 */
function validateSourceValue(result: Error | Secret | undefined): Error | Secret {
  if (isError(result)) return sanitizeSourceError(result)
  if (typeof result?.expose !== 'function') return sourceFailedError('the source gave no Secret; correct the source')
  if (result.wiped) return sourceFailedError('the source gave a wiped Secret; let it return a new one each time')
  const isEmpty = result.expose(isEmptyValue)
  if (!isEmpty && result.sizeBytes <= MAX_SECRET_BYTES) return result
  result[Symbol.dispose]()
  const size = isEmpty ? 'is empty' : `has over ${MAX_SECRET_BYTES} bytes`
  return new SecretsError('SECRET_VALUE_SIZE', `the value at the source ${size}; correct it there`)
}

const pathWithoutSourceName = (from: string): string => from.slice(from.indexOf(':') + 1)

function createReadingMethods(
  name: string,
  source: ReadingSource,
  pace: RequestScheduler,
): Omit<ReadingSourceClient, keyof SourceClientBase> {
  const groupOf = (from: string): string => {
    try {
      if (source.readGroup !== undefined && source.groupOf !== undefined)
        return `${name} ${source.groupOf(pathWithoutSourceName(from))}`
    } catch {
      // The error is ignored. The path is then read separately, and that read reports the error.
    }
    return `${name}:${pathWithoutSourceName(from)}`
  }
  const readPaths = async (paths: readonly string[], signal: AbortSignal): Promise<readonly (Error | Secret)[]> => {
    const results = await (source.readGroup?.(paths, { signal }) ??
      Promise.all(paths.map(async (path) => await source.read(path, { signal }))))
    const busy = results.find((result) => readRetryAfterMs(result) !== null)
    const valid = paths.map((_, at) => validateSourceValue(results[at]))
    if (busy === undefined) return valid
    wipeAllSecrets(valid)
    throw asError(busy)
  }
  return {
    kind: 'reading',
    groupOf,
    read: async (given, { isUrgent }) => {
      const froms = [...new Set(given)]
      const send = async (signal: AbortSignal) => await readPaths(froms.map(pathWithoutSourceName), signal)
      const results = await pace
        .inTurn(isUrgent ? null : groupOf(froms[0] ?? ''), { send, discard: wipeAllSecrets })
        .catch(sanitizeSourceError)
      return new Map(froms.map((from, at) => [from, isError(results) ? results : validateSourceValue(results[at])]))
    },
  }
}

function createLeasingMethods(
  source: LeasingSource,
  pace: RequestScheduler,
  { now }: Clock,
): Omit<LeasingSourceClient, keyof SourceClientBase> {
  /** The lifetime is counted from the time of the request, since the answer may have been slow. */
  const held = (id: string, lifetimeMs: number, askedAt: number): SourceLease | null =>
    lifetimeMs > 0 ? createSourceLease(id, Math.min(lifetimeMs, LONGEST_LEASE_MS), askedAt) : null
  const revoke = async (id: string): Promise<void> => {
    const send = async (signal: AbortSignal): Promise<void> => {
      await source.revoke(id, { signal })
    }
    await pace.inTurn(id, { send }).catch(throwSanitizedSourceError)
  }
  const giveBack = ({ id, value }: { readonly id: string; readonly value: Error | Secret }): void => {
    wipeAllSecrets([value])
    // A failed revocation is ignored, because the lease expires anyway.
    revoke(id).catch(() => undefined)
  }
  return {
    kind: 'leasing',
    revoke,
    lease: async (from) => {
      const send = async (signal: AbortSignal) => {
        const askedAt = now()
        const { id, value, lifetimeMs } = await source.lease(pathWithoutSourceName(from), { signal })
        return { id, value: validateSourceValue(value), lease: held(id, lifetimeMs, askedAt) }
      }
      const made = await pace.inTurn(null, { send, discard: giveBack }).catch(throwSanitizedSourceError)
      const { value, lease } = made
      if (lease !== null && !isError(value)) return { value, lease }
      giveBack(made)
      throw isError(value) ? value : sourceFailedError('the source gave a lease without a lifetime; correct the source')
    },
    renew: async (id) => {
      const send = async (signal: AbortSignal): Promise<SourceLease | null> => {
        const askedAt = now()
        return held(id, (await source.renew(id, { signal })) ?? 0, askedAt)
      }
      return await pace.inTurn(null, { send }).catch(throwSanitizedSourceError)
    },
  }
}

/**
 * Creates the manager's client for one secret source.
 *
 * @param signal - Aborts every request to the source.
 */
export function createSourceClient(
  name: string,
  source: SecretSource,
  clock: Clock,
  signal: AbortSignal,
): SourceClient {
  const pace = createRequestScheduler(
    'lease' in source ? MAX_CONCURRENT_LEASE_REQUESTS : MAX_CONCURRENT_READS,
    clock,
    signal,
  )
  const normalize = (from: string): string => `${name}:${posix.normalize(`/${pathWithoutSourceName(from)}/`)}`
  const keepAccess = async (): Promise<void> => {
    const [shortestMs, longestMs] = CREDENTIAL_RETRY_PAUSES_MS
    const send = async (until: AbortSignal) => await source.renewAccess?.({ signal: until, now: clock.now })
    const backoff = createBackoff({ firstMs: shortestMs, maxMs: longestMs })
    while (source.renewAccess !== undefined) {
      // A failed renewal is not reported here. If the credential expires, the next read fails with an error that names
      // the cause.
      const nextMs = pace.pauseMs() > 0 ? pace.pauseMs() : await pace.atOnce({ send }).catch(() => undefined)
      const hasFailed = nextMs === undefined || Number.isNaN(nextMs)
      const waitMs = hasFailed ? backoff.next() : Math.max(nextMs, shortestMs)
      if (!hasFailed) backoff.reset()
      await clock.sleep(waitMs, { signal })
    }
  }
  const locate = async (from: string): Promise<string> => {
    if (source.locate === undefined) return normalize(from)
    const send = async (until: AbortSignal) =>
      (await source.locate?.(pathWithoutSourceName(from), { signal: until })) ?? normalize(from)
    return await pace.atOnce({ send }).catch(throwSanitizedSourceError)
  }
  return {
    normalize,
    locate,
    keepAccess,
    ...('lease' in source ? createLeasingMethods(source, pace, clock) : createReadingMethods(name, source, pace)),
  }
}
