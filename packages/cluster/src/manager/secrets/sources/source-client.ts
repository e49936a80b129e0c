import { posix } from 'node:path'
import { isError } from '@leastwise/base'
import { type Clock, MAX_SECRET_BYTES, type Secret, SecretsError } from '@leastwise/secrets'
import { asError, codeOf } from '../../../errors.ts'
import { wipeAll } from '../../../sources/grouped-source.ts'
import type { LeasingSource, ReadingSource, SecretSource } from '../../../sources/secret-source.ts'
import { retryAfterOf, sourceFailed } from '../../../sources/source-failed.ts'
import { createPace, type Pace } from './pace.ts'
import { type HeldLease, heldLease } from './sourced-secrets.ts'

/** The value or the error of each `SOURCE:PATH` that was read. The receiver wipes the values. */
export type Readings = ReadonlyMap<string, Error | Secret>

/** A value from a source. */
export interface OutsideValue {
  /** The value. The receiver must dispose of it. */
  readonly value: Secret
  /** The value's lease; null for a value that does not expire. */
  readonly lease: HeldLease | null
}

interface Client {
  /** Returns the same string for all spellings of a path that differ only in slashes and dots. */
  readonly normalize: (from: string) => string
  readonly locate: (from: string) => Promise<string>
  /** Renews the source's credential until the manager stops. */
  readonly keepAccess: () => Promise<void>
}

export interface ReadingClient extends Client {
  readonly kind: 'reading'
  /**
   * Returns the name of the path's group. Paths in one group change together. Different sources never share a group.
   */
  readonly groupOf: (from: string) => string
  /** Reads paths of one group, each once. An urgent read goes first. */
  readonly read: (froms: readonly string[], options: { readonly isUrgent: boolean }) => Promise<Readings>
}

export interface LeasingClient extends Client {
  readonly kind: 'leasing'
  readonly lease: (from: string) => Promise<OutsideValue & { readonly lease: HeldLease }>
  /** Renews a lease. Returns null if the lease has ended. */
  readonly renew: (id: string) => Promise<HeldLease | null>
  readonly revoke: (id: string) => Promise<void>
}

/** The manager's client for one source. Each call has a timeout, and fails with a coded error. */
export type SourceClient = LeasingClient | ReadingClient

const READS_AT_A_TIME = 32
/**
 * The limit on concurrent lease requests. It is high because leases that were created together must be renewed
 * together.
 */
const LEASES_AT_A_TIME = 256
/** Ten years. A longer lease is renewed as if it were this long. */
const LONGEST_LEASE_MS: number = 3650 * 86_400_000
/** The shortest and the longest pause after a failed renewal of a source's credential. */
const ACCESS_PAUSES_MS = [250, 5_000] as const

const PASSED_ON: ReadonlySet<string> = new Set([
  'SECRET_NOT_GRANTED',
  'SECRET_UNKNOWN',
  'SECRET_VALUE_SIZE',
  'SOURCE_FAILED',
  'USAGE',
])

/**
 * Converts an error of a source to a coded error. Only known errors keep their message, because other messages may
 * contain a secret value.
 */
function coded(error: unknown): Error {
  if (PASSED_ON.has(codeOf(error) ?? '')) return asError(error)
  if (retryAfterOf(error) !== null) return sourceFailed('the source is busy and has asked for a pause; wait', error)
  return sourceFailed('a source of secrets did not answer as it should; see whether it is well', error)
}

const rethrow = (error: unknown): never => {
  throw coded(error)
}

/** Wipes a value that is invalid for a secret, and returns an error instead. */
function validated(result: Error | Secret | undefined): Error | Secret {
  if (isError(result)) return coded(result)
  if (typeof result?.expose !== 'function') return sourceFailed('the source gave no Secret; correct the source')
  if (result.wiped) return sourceFailed('the source gave a wiped Secret; let it return a new one each time')
  const { sizeBytes } = result
  if (sizeBytes > 0 && sizeBytes <= MAX_SECRET_BYTES) return result
  result[Symbol.dispose]()
  const size = sizeBytes === 0 ? 'is empty' : `has over ${MAX_SECRET_BYTES} bytes`
  return new SecretsError('SECRET_VALUE_SIZE', `the value at the source ${size}; correct it there`)
}

const pathIn = (from: string): string => from.slice(from.indexOf(':') + 1)

function reading(name: string, source: ReadingSource, pace: Pace): Omit<ReadingClient, keyof Client> {
  const groupOf = (from: string): string => {
    try {
      if (source.readGroup !== undefined && source.groupOf !== undefined)
        return `${name} ${source.groupOf(pathIn(from))}`
    } catch {
      // The path is then read separately, and that read reports the error.
    }
    return `${name}:${pathIn(from)}`
  }
  const readPaths = async (paths: readonly string[], signal: AbortSignal): Promise<readonly (Error | Secret)[]> => {
    const results = await (source.readGroup?.(paths, { signal }) ??
      Promise.all(paths.map(async (path) => await source.read(path, { signal }))))
    const busy = results.find((result) => retryAfterOf(result) !== null)
    const valid = paths.map((_, at) => validated(results[at]))
    if (busy === undefined) return valid
    wipeAll(valid)
    throw asError(busy)
  }
  return {
    kind: 'reading',
    groupOf,
    read: async (given, { isUrgent }) => {
      const froms = [...new Set(given)]
      const send = async (signal: AbortSignal) => await readPaths(froms.map(pathIn), signal)
      const results = await pace
        .inTurn(isUrgent ? null : groupOf(froms[0] ?? ''), { send, discard: wipeAll })
        .catch(coded)
      return new Map(froms.map((from, at) => [from, isError(results) ? results : validated(results[at])]))
    },
  }
}

function leasing(source: LeasingSource, pace: Pace, { now }: Clock): Omit<LeasingClient, keyof Client> {
  /** The lifetime is counted from the time of the request, since the answer may have been slow. */
  const held = (id: string, lifetimeMs: number, askedAt: number): HeldLease | null =>
    lifetimeMs > 0 ? heldLease(id, Math.min(lifetimeMs, LONGEST_LEASE_MS), askedAt) : null
  const revoke = async (id: string): Promise<void> => {
    const send = async (signal: AbortSignal): Promise<void> => {
      await source.revoke(id, { signal })
    }
    await pace.inTurn(id, { send }).catch(rethrow)
  }
  const giveBack = ({ id, value }: { readonly id: string; readonly value: Error | Secret }): void => {
    wipeAll([value])
    // A failed revocation is ignored, because the lease expires anyway.
    revoke(id).catch(() => undefined)
  }
  return {
    kind: 'leasing',
    revoke,
    lease: async (from) => {
      const send = async (signal: AbortSignal) => {
        const askedAt = now()
        const { id, value, lifetimeMs } = await source.lease(pathIn(from), { signal })
        return { id, value: validated(value), lease: held(id, lifetimeMs, askedAt) }
      }
      const made = await pace.inTurn(null, { send, discard: giveBack }).catch(rethrow)
      const { value, lease } = made
      if (lease !== null && !isError(value)) return { value, lease }
      giveBack(made)
      throw isError(value) ? value : sourceFailed('the source gave a lease without a lifetime; correct the source')
    },
    renew: async (id) => {
      const send = async (signal: AbortSignal): Promise<HeldLease | null> => {
        const askedAt = now()
        return held(id, (await source.renew(id, { signal })) ?? 0, askedAt)
      }
      return await pace.inTurn(null, { send }).catch(rethrow)
    },
  }
}

/** @param signal - Aborts every request. */
export function createSourceClient(
  name: string,
  source: SecretSource,
  clock: Clock,
  signal: AbortSignal,
): SourceClient {
  const pace = createPace('lease' in source ? LEASES_AT_A_TIME : READS_AT_A_TIME, clock, signal)
  const normalize = (from: string): string => `${name}:${posix.normalize(`/${pathIn(from)}/`)}`
  const keepAccess = async (): Promise<void> => {
    const [shortestMs, longestMs] = ACCESS_PAUSES_MS
    const send = async (until: AbortSignal) => await source.renewAccess?.({ signal: until, now: clock.now })
    for (let failures = 0; source.renewAccess !== undefined; ) {
      // A lost credential makes the next read fail, and that error names the cause.
      const nextMs = pace.pauseMs() > 0 ? pace.pauseMs() : await pace.atOnce({ send }).catch(() => undefined)
      const hasFailed = nextMs === undefined || Number.isNaN(nextMs)
      const waitMs = hasFailed ? Math.min(shortestMs * 2 ** failures, longestMs) : Math.max(nextMs, shortestMs)
      failures = hasFailed ? failures + 1 : 0
      await clock.sleep(waitMs, { signal })
    }
  }
  const locate = async (from: string): Promise<string> => {
    if (source.locate === undefined) return normalize(from)
    const send = async (until: AbortSignal) =>
      (await source.locate?.(pathIn(from), { signal: until })) ?? normalize(from)
    return await pace.atOnce({ send }).catch(rethrow)
  }
  return {
    normalize,
    locate,
    keepAccess,
    ...('lease' in source ? leasing(source, pace, clock) : reading(name, source, pace)),
  }
}
