import { createHash } from 'node:crypto'
import { asError, errorCodeOf } from '@leastwise/contract'
import { secretCatalogue } from '@leastwise/secrets/catalogue/catalogue.ts'
import { grantOf, inspectSecret } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { Secret } from '@leastwise/secrets/secret.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { secretHasValue } from '../../state/secrets/secret-queries.ts'
import type { SourceReadResults } from './source-client.ts'
import type { SourceRestrictions } from './source-limits.ts'
import { type ExternalSecret, findExternalSecret } from './sourced-secrets.ts'
import type { SecretSyncOutcome, StaleSecretTracker } from './staleness.ts'

/** The result of one read of a group. A group is a set of source paths that change together. */
export interface SourceGroupReadResult {
  /** The secrets that get their values from the group's source paths, in their state before the read. */
  readonly secrets: readonly ExternalSecret[]
  readonly readings: SourceReadResults
  /** Whether a `SOURCE:PATH` belongs to this group. */
  readonly includes: (from: string) => boolean
}

export interface ReadResultCommitterOptions extends Pick<ManagerComponents, 'now' | 'store'> {
  readonly limits: SourceRestrictions
  readonly staleness: StaleSecretTracker
}

interface SecretValueChange {
  readonly group: SourceGroupReadResult
  readonly secret: ExternalSecret
  readonly value: Secret
}

/**
 * How long this manager waits before it may write back a value that another manager has replaced. The wait is needed
 * because this manager's copy of the secret source may be out of date. For example, Kubernetes updates a volume up to
 * 90 seconds late.
 */
const MAX_SOURCE_LAG_MS = 120_000

/** The error codes after which a smaller commit may succeed. */
const COMMIT_TOO_LARGE_CODES: ReadonlySet<string> = new Set(['CLUSTER_FULL', 'ENTRY_TOO_LARGE'])

export const hasCurrentValue = ({ secrets }: ClusterState, id: string, value: Secret): boolean =>
  value.expose((bytes) => secretHasValue(secrets, id, bytes))

/**
 * Splits the changes into two halves: by group if there are several groups, otherwise by task, and otherwise by secret.
 */
function splitChangesInHalf(changes: readonly SecretValueChange[]): readonly (readonly SecretValueChange[])[] {
  const keys: readonly ((change: SecretValueChange) => unknown)[] = [
    ({ group }) => group,
    ({ secret }) => secret.taskId,
    ({ secret }) => secret.id,
  ]
  for (const keyOf of keys) {
    const all = [...new Set(changes.map(keyOf))]
    if (all.length < 2) continue
    const first = new Set(all.slice(0, all.length >> 1))
    return [changes.filter((one) => first.has(keyOf(one))), changes.filter((one) => !first.has(keyOf(one)))]
  }
  return []
}

/** Returns the other secrets of the group that were created for the same task while the group was being read. */
function findSecretsAddedDuringRead(
  state: ClusterState,
  { group, secret }: SecretValueChange,
  known: ReadonlySet<string>,
) {
  if (secret.taskId !== null) return []
  return (inspectSecret(state.secrets, secret.id)?.users ?? [])
    .flatMap(({ taskId }) => grantOf(state.secrets, taskId)?.references ?? [])
    .flatMap(({ secretId }) => (known.has(secretId) ? [] : (findExternalSecret(state, secretId) ?? [])))
    .filter(({ from }) => group.includes(from))
}

/**
 * Returns the groups of source paths whose read results are outdated, and must not be committed. A result is outdated
 * if another read has changed one of the group's secrets meanwhile, because that read may be newer. A result is also
 * outdated if a task has meanwhile received another secret of the group, which this commit would not update.
 */
function findOutdatedReadResults(
  state: ClusterState,
  changes: readonly SecretValueChange[],
): ReadonlySet<SourceGroupReadResult> {
  const groups = new Set(changes.map(({ group }) => group))
  const known = new Set([...groups].flatMap(({ secrets }) => secrets.map(({ id }) => id)))
  const isOvertaken = (change: SecretValueChange): boolean => {
    const { group, secret, value } = change
    if (hasCurrentValue(state, secret.id, value)) return false
    if (findExternalSecret(state, secret.id)?.valueVersion !== secret.valueVersion) return true
    return findSecretsAddedDuringRead(state, change, known).some(({ id, from }) => {
      const read = group.readings.get(from)
      return read === undefined || (!(read instanceof Error) && !hasCurrentValue(state, id, read))
    })
  }
  return new Set(changes.filter(isOvertaken).map(({ group }) => group))
}

/**
 * Commits the changed values in one step, and returns the groups of source paths that must be read again. Never
 * rejects.
 */
export type SourceReadResultCommitter = (
  groups: readonly SourceGroupReadResult[],
) => Promise<ReadonlySet<SourceGroupReadResult>>

export function createSourceReadResultCommitter(options: ReadResultCommitterOptions): SourceReadResultCommitter {
  const { store, now, limits, staleness } = options
  /** For each secret id, the last value that this manager read from the source and that matched the stored value. */
  const agreed = new Map<string, { readonly digest: string; readonly at: number }>()
  const digests = new WeakMap<Secret, string>()
  const again = new WeakSet<SourceGroupReadResult>()

  const digestOf = (value: Secret): string => {
    const digest = digests.get(value) ?? value.expose((bytes) => createHash('sha256').update(bytes).digest('base64'))
    digests.set(value, digest)
    return digest
  }

  const agree = ({ secret: { id }, value }: SecretValueChange): SecretSyncOutcome => {
    // The entry is deleted before it is set again, so that the map stays ordered by age.
    agreed.delete(id)
    agreed.set(id, { digest: digestOf(value), at: now() })
    return { id, error: null }
  }

  const isLagging = ({ secret, value }: SecretValueChange): boolean => agreed.get(secret.id)?.digest === digestOf(value)

  /**
   * Returns the commands for the value changes that are valid in the given state. For each change that is checked,
   * `results` receives the error, or null if there is none.
   */
  const plan = (
    state: ClusterState,
    changes: readonly SecretValueChange[],
    results: Map<SecretValueChange, Error | null>,
  ) => {
    results.clear()
    const present = changes.filter(({ secret }) => findExternalSecret(state, secret.id) !== null)
    const overtaken = findOutdatedReadResults(state, present)
    for (const group of overtaken) again.add(group)
    return present.flatMap((change): readonly ClusterCommand[] => {
      const { group, secret, value } = change
      if (overtaken.has(group)) return []
      results.set(change, limits.refusalOf(state, secret))
      if (results.get(change) !== null || hasCurrentValue(state, secret.id, value)) return []
      const command = value.expose((bytes) => ({ type: 'update', id: secret.id, value: bytes, now: now() }) as const)
      try {
        // Each command is tested separately, so that one refused value does not fail the whole commit.
        secretCatalogue.decide(state.secrets, command)
        return [{ part: 'secrets', command }]
      } catch (error) {
        results.set(change, asError(error))
        return []
      }
    })
  }

  const commit = async (changes: readonly SecretValueChange[]): Promise<readonly SecretSyncOutcome[]> => {
    const results = new Map<SecretValueChange, Error | null>()
    try {
      if (changes.length > 0) await store.commit((state) => plan(state, changes, results))
      return [...results].map(([change, error]) => (error === null ? agree(change) : { id: change.secret.id, error }))
    } catch (error) {
      const halves = COMMIT_TOO_LARGE_CODES.has(errorCodeOf(error) ?? '') ? splitChangesInHalf(changes) : []
      if (halves.length === 0) return changes.map(({ secret }) => ({ id: secret.id, error: asError(error) }))
      return (await Promise.all(halves.map(commit))).flat()
    }
  }

  return async (groups) => {
    for (const [id, { at }] of agreed) {
      if (Math.abs(now() - at) < MAX_SOURCE_LAG_MS) break
      agreed.delete(id)
    }
    const outcomes: SecretSyncOutcome[] = []
    const changes = groups.flatMap((group) => {
      const changed: SecretValueChange[] = []
      for (const secret of group.secrets) {
        const value = group.readings.get(secret.from)
        if (value === undefined) continue
        if (value instanceof Error) outcomes.push({ id: secret.id, error: value })
        else if (hasCurrentValue(store.state(), secret.id, value)) outcomes.push(agree({ group, secret, value }))
        else changed.push({ group, secret, value })
      }
      return changed.some(isLagging) ? [] : changed
    })
    await Promise.all([commit(changes).then(staleness.record), staleness.record(outcomes)])
    return new Set(groups.filter((group) => again.has(group)))
  }
}
