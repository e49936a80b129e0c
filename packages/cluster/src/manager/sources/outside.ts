import type { Secret } from '@leastwise/secrets'
import { cachedReader } from '@leastwise/secrets/node'
import { deadlineOf } from '../../deadline.ts'
import { ClusterError, codeOf } from '../../errors.ts'
import { checkMember } from '../../options.ts'
import type { SecretSource } from '../../sources/secret-source.ts'
import type { Needs } from '../parts.ts'
import { type HeldLease, heldLease } from './sourced-secrets.ts'
import { createStaleness, type Staleness, type StaleSecret } from './staleness.ts'

/** The sources of a manager, by the names that its host gave them. */
export type Sources = Readonly<Record<string, SecretSource>>

/** What a source gave. */
export interface OutsideValue {
  /** The receiver disposes it. */
  readonly value: Secret
  /** Null for a value without an end. */
  readonly lease: HeldLease | null
}

/** Where values of secrets come from that are kept elsewhere. A place is named `SOURCE:PATH`. */
export interface Outside {
  readonly isEmpty: boolean
  /** The secrets that do not follow their source now, sorted by name. It costs one pass over all secrets. */
  readonly stale: () => readonly StaleSecret[]
  readonly staleness: Staleness
  /** Throws `SECRET_UNKNOWN`, `SECRET_NOT_GRANTED`, `SOURCE_FAILED` or `USAGE`. */
  readonly take: (from: string) => Promise<OutsideValue>
  /** The lifetime from now on; null for a lease that has ended. */
  readonly renew: (from: string, lease: string) => Promise<number | null>
  readonly revoke: (from: string, lease: string) => Promise<void>
  /** The name of the source; null when this manager has not got it. */
  readonly sourceIn: (from: string) => string | null
}

/** A source that takes longer is as good as none. */
const ANSWER_MS = 10_000

/** Many tasks may begin at once. */
const CACHE = { ttlMs: 1_000, maxBytes: 8 * 1024 * 1024 }

const PASSED_ON: ReadonlySet<string> = new Set(['SECRET_NOT_GRANTED', 'SECRET_UNKNOWN', 'SOURCE_FAILED', 'USAGE'])

/** @throws TypeError for what is no source. */
export function checkSources(sources: Sources): void {
  for (const [name, source] of Object.entries(sources)) {
    if (!/^[a-z][a-z0-9-]{0,31}$/i.test(name))
      throw new TypeError('openManager: the name of a source is a letter, and then up to 31 letters, digits and dashes')
    const isLeasing = 'lease' in Object(source)
    for (const member of isLeasing ? ['renew', 'revoke'] : ['read'])
      checkMember('openManager', 'as sources what vaultSource and the like return', source, member)
  }
}

/** @param signal - Ends every question. */
export function createOutside(
  sources: Sources,
  { store, announce, ...clock }: Needs<'announce' | 'now' | 'sleep' | 'store'>,
  signal: AbortSignal,
): Outside {
  const known = new Map(
    Object.entries(sources).map(([name, source]) => [
      name,
      'lease' in source ? source : cachedReader(source, { ...CACHE, clock }),
    ]),
  )
  /** Ends in time, whatever the source does with its signal. */
  const ask = async <Answer>(question: (signal: AbortSignal) => Promise<Answer>): Promise<Answer> => {
    using deadline = deadlineOf(signal, ANSWER_MS)
    const until = deadline.signal
    const over = new Promise<never>((_, reject) => {
      until.addEventListener('abort', () => {
        reject(until.reason as Error)
      })
    })
    try {
      return await Promise.race([question(until), over])
    } catch (error) {
      signal.throwIfAborted()
      if (PASSED_ON.has(codeOf(error) ?? '')) throw error
      const message = 'a source of secrets did not answer as it should; see whether it is well'
      throw new ClusterError('SOURCE_FAILED', message, { cause: error })
    }
  }
  const sourceIn = (from: string): string | null => {
    const name = from.slice(0, Math.max(from.indexOf(':'), 0))
    return known.has(name) ? name : null
  }
  const sourceOf = (from: string): SecretSource | undefined => known.get(sourceIn(from) ?? '')
  const staleness = createStaleness({ store, announce, now: clock.now })
  return {
    stale: staleness.list,
    staleness,
    isEmpty: known.size === 0,
    sourceIn,
    take: async (from) => {
      const source = sourceOf(from)
      if (source === undefined)
        throw new ClusterError(
          'USAGE',
          'this manager has no source of that name; write SOURCE:PATH, and start the manager with the source',
        )
      const path = from.slice(from.indexOf(':') + 1)
      return await ask(async (until) => {
        if (!('lease' in source)) return { value: await source.read(path, { signal: until }), lease: null }
        const { id, value, lifetimeMs } = await source.lease(path, { signal: until })
        return { value, lease: heldLease(id, lifetimeMs, clock.now()) }
      })
    },
    renew: async (from, lease) => {
      const source = sourceOf(from)
      if (source === undefined || !('lease' in source)) return null
      return await ask(async (until) => await source.renew(lease, { signal: until }))
    },
    revoke: async (from, lease) => {
      const source = sourceOf(from)
      if (source === undefined || !('lease' in source)) return
      await ask(async (until) => {
        await source.revoke(lease, { signal: until })
      })
    },
  }
}
