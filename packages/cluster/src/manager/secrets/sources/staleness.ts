import { MAX_LABELS, SecretsError } from '@leastwise/secrets'
import { ClusterError, codeOf } from '../../../errors.ts'
import type { ManagerParts } from '../../ports/parts.ts'
import type { SourcedIndex } from './sourced-index.ts'
import { type Failure, isOfEndedTask, relabel, type SourcedSecret, sourcedById } from './sourced-secrets.ts'

/** A secret that does not follow its source now. */
export interface StaleSecret extends Failure {
  readonly secretId: string
}

/** How one attempt to follow the source of a secret ended. */
export interface Outcome {
  readonly id: string
  /** Null if the secret has the value of its source. */
  readonly error: Error | null
}

/**
 * Knows which secrets do not follow their source. A failure is a label of its secret, so every manager knows it, also
 * after a restart. A manager writes the label when its own outcome changes, and not in each round. So a manager that
 * fails beside one that succeeds does not fill the log.
 */
export interface Staleness {
  /** Never rejects. A failure that cannot be written to the log stays in memory. */
  readonly record: (outcomes: readonly Outcome[]) => Promise<void>
  readonly list: () => readonly StaleSecret[]
  /** Frees the memory of secrets that are gone. */
  readonly forgetRemoved: () => void
}

/** A failure of this manager. */
interface OwnFailure extends Failure {
  /** The secret at the last attempt. A later change shows that another manager follows the source. */
  readonly seen: SourcedSecret
  isWritten: boolean
}

const MAX_CAUSE_LENGTH = 500
/** At most this many labels change in one log entry. */
const LABELS_PER_COMMIT = 100

/** The message of a foreign error may repeat a value. */
function causeOf(error: Error): string {
  const isOwn = error instanceof ClusterError || error instanceof SecretsError
  const text = isOwn ? error.message : `the attempt to follow the source failed with ${codeOf(error) ?? 'an error'}`
  return text.slice(0, MAX_CAUSE_LENGTH).replace(/[\p{Surrogate}\p{Cc}]/gu, ' ')
}

export function createStaleness(
  options: Pick<ManagerParts, 'announce' | 'now' | 'store'> & { readonly index: SourcedIndex },
): Staleness {
  const { store, now, announce, index } = options
  const own = new Map<string, OwnFailure>()

  /** Keeps the outcome in memory, and says whether the label has to change. */
  const remember = ({ id, error }: Outcome): boolean => {
    const [seen, before] = [sourcedById(store.state(), id), own.get(id)]
    if (seen === null || error === null) {
      own.delete(id)
      return seen !== null && seen.failure !== null
    }
    const [code, cause] = [codeOf(error) ?? 'INTERNAL', causeOf(error)]
    const isWritten = before?.code === code && before.cause === cause && before.isWritten
    own.set(id, { code, cause, since: seen.failure?.since ?? before?.since ?? now(), seen, isWritten })
    if (before?.code !== code) announce({ event: 'source-failed', secretId: id, code })
    return !isWritten
  }

  const write = async (ids: readonly string[]): Promise<void> => {
    await store.commit((state) =>
      ids.flatMap((id) => {
        const [secret, mine] = [sourcedById(state, id), own.get(id)]
        if (secret === null || (secret.failure === null && Object.keys(secret.labels).length >= MAX_LABELS)) return []
        const failure = mine && { code: mine.code, cause: mine.cause, since: secret.failure?.since ?? mine.since }
        // A failure is no update of the secret.
        return relabel(secret, { failure: failure ?? null }, secret.updatedAt)
      }),
    )
    for (const id of ids) {
      const mine = own.get(id)
      if (mine !== undefined) mine.isWritten = true
    }
  }

  const failureOf = (secret: SourcedSecret): Failure | null => {
    const { lease, failure, version, valueVersion } = secret
    const mine = own.get(secret.id)
    const isCurrent = mine?.seen.version === version && mine.seen.valueVersion === valueVersion
    const known = failure ?? (isCurrent ? mine : null)
    if (lease === null || lease.endsAt > now()) return known
    const cause = `its lease has expired${known === null ? '' : `: ${known.cause}`}`
    return { code: known?.code ?? 'SOURCE_FAILED', cause, since: known?.since ?? lease.endsAt }
  }

  return {
    record: async (outcomes) => {
      const ids = outcomes.filter(remember).map(({ id }) => id)
      for (let at = 0; at < ids.length; at += LABELS_PER_COMMIT)
        await write(ids.slice(at, at + LABELS_PER_COMMIT)).catch(() => undefined)
    },
    list: () =>
      [...index(store.state()).all.values()]
        .flatMap((secret) => {
          const failure = failureOf(secret)
          return failure === null || isOfEndedTask(store.state(), secret) ? [] : { secret, failure }
        })
        .sort((a, b) => (a.secret.name < b.secret.name ? -1 : 1))
        .map(({ secret, failure: { code, cause, since } }) => ({ secretId: secret.id, code, cause, since })),
    forgetRemoved: () => {
      const { all } = index(store.state())
      for (const id of own.keys()) if (!all.has(id)) own.delete(id)
    },
  }
}
