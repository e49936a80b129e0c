import { createHash } from 'node:crypto'
import { grantOf, inspectSecret, type Secret, secretCatalogue, secretHasValue } from '@leastwise/secrets'
import { asError, codeOf } from '../../../errors.ts'
import type { ManagerParts } from '../../ports/parts.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import type { Readings } from './source-client.ts'
import type { SourceLimits } from './source-limits.ts'
import { type SourcedSecret, sourcedById } from './sourced-secrets.ts'
import type { Outcome, Staleness } from './staleness.ts'

/** The result of one read of a group. A group is a set of source paths that change together. */
export interface GroupReading {
  /** The secrets that get their values from these paths, as they were before the read. */
  readonly secrets: readonly SourcedSecret[]
  readonly readings: Readings
  /** Whether a `SOURCE:PATH` belongs to this group. */
  readonly includes: (from: string) => boolean
}

export interface CommitOptions extends Pick<ManagerParts, 'now' | 'store'> {
  readonly limits: SourceLimits
  readonly staleness: Staleness
}

interface Change {
  readonly group: GroupReading
  readonly secret: SourcedSecret
  readonly value: Secret
}

/**
 * For this time, a manager does not restore a value that another manager has replaced. Each manager may have its own
 * copy of a source, and Kubernetes updates a volume up to 90 seconds late.
 */
const LAG_MS = 120_000

/** The error codes after which a smaller commit may succeed. */
const TOO_MUCH: ReadonlySet<string> = new Set(['CLUSTER_FULL', 'ENTRY_TOO_LARGE'])

export const hasValue = ({ secrets }: ClusterState, id: string, value: Secret): boolean =>
  value.expose((bytes) => secretHasValue(secrets, id, bytes))

/**
 * Splits the changes into two halves: by group if there are several groups, otherwise by task, and otherwise by secret.
 */
function halvesOf(changes: readonly Change[]): readonly (readonly Change[])[] {
  const keys: readonly ((change: Change) => unknown)[] = [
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
function newcomersBeside(state: ClusterState, { group, secret }: Change, known: ReadonlySet<string>) {
  if (secret.taskId !== null) return []
  return (inspectSecret(state.secrets, secret.id)?.users ?? [])
    .flatMap(({ taskId }) => grantOf(state.secrets, taskId)?.references ?? [])
    .flatMap(({ secretId }) => (known.has(secretId) ? [] : (sourcedById(state, secretId) ?? [])))
    .filter(({ from }) => group.includes(from))
}

/**
 * Returns the groups whose values must not be committed. Either another read, which may be newer, has changed one of
 * their secrets meanwhile. Or a task has got another secret of the group, which this commit would not update.
 */
function overtakenIn(state: ClusterState, changes: readonly Change[]): ReadonlySet<GroupReading> {
  const groups = new Set(changes.map(({ group }) => group))
  const known = new Set([...groups].flatMap(({ secrets }) => secrets.map(({ id }) => id)))
  const isOvertaken = (change: Change): boolean => {
    const { group, secret, value } = change
    if (hasValue(state, secret.id, value)) return false
    if (sourcedById(state, secret.id)?.valueVersion !== secret.valueVersion) return true
    return newcomersBeside(state, change, known).some(({ id, from }) => {
      const read = group.readings.get(from)
      return read === undefined || (!(read instanceof Error) && !hasValue(state, id, read))
    })
  }
  return new Set(changes.filter(isOvertaken).map(({ group }) => group))
}

/** Commits the changed values in one step, and returns the groups that must be read again. It never rejects. */
export type ReadingsCommit = (groups: readonly GroupReading[]) => Promise<ReadonlySet<GroupReading>>

export function createReadingsCommit(options: CommitOptions): ReadingsCommit {
  const { store, now, limits, staleness } = options
  /** For each secret id, the last value that this manager read from the source and that matched the stored value. */
  const agreed = new Map<string, { readonly digest: string; readonly at: number }>()
  const digests = new WeakMap<Secret, string>()
  const again = new WeakSet<GroupReading>()

  const digestOf = (value: Secret): string => {
    const digest = digests.get(value) ?? value.expose((bytes) => createHash('sha256').update(bytes).digest('base64'))
    digests.set(value, digest)
    return digest
  }

  const agree = ({ secret: { id }, value }: Change): Outcome => {
    // Deleting first keeps the map ordered by age.
    agreed.delete(id)
    agreed.set(id, { digest: digestOf(value), at: now() })
    return { id, error: null }
  }

  const isLagging = ({ secret, value }: Change): boolean => agreed.get(secret.id)?.digest === digestOf(value)

  /** Returns the commands for the changes that the state accepts. `results` gets the outcome of each decided change. */
  const plan = (state: ClusterState, changes: readonly Change[], results: Map<Change, Error | null>) => {
    results.clear()
    const present = changes.filter(({ secret }) => sourcedById(state, secret.id) !== null)
    const overtaken = overtakenIn(state, present)
    for (const group of overtaken) again.add(group)
    return present.flatMap((change): readonly ClusterCommand[] => {
      const { group, secret, value } = change
      if (overtaken.has(group)) return []
      results.set(change, limits.refusalOf(state, secret))
      if (results.get(change) !== null || hasValue(state, secret.id, value)) return []
      const command = value.expose((bytes) => ({ type: 'update', id: secret.id, value: bytes, now: now() }) as const)
      try {
        // One refused value must not fail the whole commit.
        secretCatalogue.decide(state.secrets, command)
        return [{ part: 'secrets', command }]
      } catch (error) {
        results.set(change, asError(error))
        return []
      }
    })
  }

  const commit = async (changes: readonly Change[]): Promise<readonly Outcome[]> => {
    const results = new Map<Change, Error | null>()
    try {
      if (changes.length > 0) await store.commit((state) => plan(state, changes, results))
      return [...results].map(([change, error]) => (error === null ? agree(change) : { id: change.secret.id, error }))
    } catch (error) {
      const halves = TOO_MUCH.has(codeOf(error) ?? '') ? halvesOf(changes) : []
      if (halves.length === 0) return changes.map(({ secret }) => ({ id: secret.id, error: asError(error) }))
      return (await Promise.all(halves.map(commit))).flat()
    }
  }

  return async (groups) => {
    for (const [id, { at }] of agreed) {
      if (Math.abs(now() - at) < LAG_MS) break
      agreed.delete(id)
    }
    const outcomes: Outcome[] = []
    const changes = groups.flatMap((group) => {
      const changed: Change[] = []
      for (const secret of group.secrets) {
        const value = group.readings.get(secret.from)
        if (value === undefined) continue
        if (value instanceof Error) outcomes.push({ id: secret.id, error: value })
        else if (hasValue(store.state(), secret.id, value)) outcomes.push(agree({ group, secret, value }))
        else changed.push({ group, secret, value })
      }
      return changed.some(isLagging) ? [] : changed
    })
    await Promise.all([commit(changes).then(staleness.record), staleness.record(outcomes)])
    return new Set(groups.filter((group) => again.has(group)))
  }
}
