import { ClusterError, errorCodeOf } from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { MAX_LABELS } from '@leastwise/secrets/limits.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { ExternalSecretIndex } from './sourced-index.ts'
import {
  belongsToEndedTask,
  buildUpdateSourceLabelsCommands,
  type ExternalSecret,
  findExternalSecret,
  type SourceFailure,
} from './sourced-secrets.ts'

/** A secret that currently cannot be updated from its source. */
export interface StaleSecret extends SourceFailure {
  readonly secretId: string
}

/** The result of one attempt to update a secret from its source. */
export interface SecretSyncOutcome {
  readonly id: string
  /** The error of the attempt; null if the secret has the value of its source. */
  readonly error: Error | null
}

/**
 * Tracks the secrets that cannot be updated from their source. A failure is stored as a label of the secret, so every
 * manager knows about the failure, even after a restart. A manager writes the label only when the result of that
 * manager's own attempts changes. So the log does not fill up if one manager keeps failing while another succeeds.
 */
export interface StaleSecretTracker {
  /** Records the results, and never rejects. A failure that cannot be written to the log stays in memory. */
  readonly record: (outcomes: readonly SecretSyncOutcome[]) => Promise<void>
  readonly list: () => readonly StaleSecret[]
  /** Deletes the failure records of secrets that were removed. */
  readonly forgetRemoved: () => void
}

/** A failure that this manager has seen itself. */
interface LocalSourceFailure extends SourceFailure {
  /**
   * The secret as it was at this manager's last attempt to read the source. If the secret has changed since then,
   * another manager can read the source.
   */
  readonly seen: ExternalSecret
  isWritten: boolean
}

const MAX_CAUSE_LENGTH = 500
/** At most this many labels change in one log entry. */
const LABELS_PER_COMMIT = 100

/** Describes an error. The message of an unknown error is not used, because it may contain a secret value. */
function describeFailureCause(error: Error): string {
  const isOwn = error instanceof ClusterError || error instanceof SecretsError
  const text = isOwn
    ? error.message
    : `the attempt to follow the source failed with ${errorCodeOf(error) ?? 'an error'}`
  return text.slice(0, MAX_CAUSE_LENGTH).replace(/[\p{Surrogate}\p{Cc}]/gu, ' ')
}

export function createStaleSecretTracker(
  options: Pick<ManagerComponents, 'announce' | 'now' | 'store'> & { readonly index: ExternalSecretIndex },
): StaleSecretTracker {
  const { store, now, announce, index } = options
  const own = new Map<string, LocalSourceFailure>()

  /** Stores the outcome in memory. Returns whether the secret's failure label must change. */
  const remember = ({ id, error }: SecretSyncOutcome): boolean => {
    const [seen, before] = [findExternalSecret(store.state(), id), own.get(id)]
    if (seen === null || error === null) {
      own.delete(id)
      return seen !== null && seen.failure !== null
    }
    const [code, cause] = [errorCodeOf(error) ?? 'INTERNAL', describeFailureCause(error)]
    const isWritten = before?.code === code && before.cause === cause && before.isWritten
    own.set(id, { code, cause, since: seen.failure?.since ?? before?.since ?? now(), seen, isWritten })
    if (before?.code !== code) announce({ event: 'source-failed', secretId: id, code })
    return !isWritten
  }

  const write = async (ids: readonly string[]): Promise<void> => {
    await store.commit((state) =>
      ids.flatMap((id) => {
        const [secret, mine] = [findExternalSecret(state, id), own.get(id)]
        if (secret === null || (secret.failure === null && Object.keys(secret.labels).length >= MAX_LABELS)) return []
        const failure = mine && { code: mine.code, cause: mine.cause, since: secret.failure?.since ?? mine.since }
        // A failure does not count as an update of the secret, so the update time stays the same.
        return buildUpdateSourceLabelsCommands(secret, { failure: failure ?? null }, secret.updatedAt)
      }),
    )
    for (const id of ids) {
      const mine = own.get(id)
      if (mine !== undefined) mine.isWritten = true
    }
  }

  const failureOf = (secret: ExternalSecret): SourceFailure | null => {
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
          return failure === null || belongsToEndedTask(store.state(), secret) ? [] : { secret, failure }
        })
        .sort((a, b) => (a.secret.name < b.secret.name ? -1 : 1))
        .map(({ secret, failure: { code, cause, since } }) => ({ secretId: secret.id, code, cause, since })),
    forgetRemoved: () => {
      const { all } = index(store.state())
      for (const id of own.keys()) if (!all.has(id)) own.delete(id)
    },
  }
}
