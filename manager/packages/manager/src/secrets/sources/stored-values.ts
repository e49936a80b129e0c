import { once } from 'node:events'
import { type Clock, createDeadline } from '@leastwise/base'
import type { ManagerComponents } from '../../ports/components.ts'
import { wipeAllSecrets } from '../../sources/grouped-source.ts'
import { sourceFailedError } from '../../sources/source-failed.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import {
  createSourceReadResultCommitter,
  hasCurrentValue,
  type ReadResultCommitterOptions,
  type SourceGroupReadResult,
} from './commit-readings.ts'
import type { ReadingSourceClient, SourceClient, SourceReadResults, SourceValue } from './source-client.ts'
import type { ExternalSecretIndex } from './sourced-index.ts'
import { belongsToEndedTask, type ExternalSecret, findExternalSecret } from './sourced-secrets.ts'

/** Values that were read from a source at the same instant. */
export interface FetchedValueGroup {
  /** The values, in the order of the requested paths. */
  readonly values: readonly SourceValue[]
  /**
   * Whether the secrets in the option `beside` of `take` are still unchanged in `state`. Those secrets were read
   * together with `values`.
   */
  readonly fits: (state: ClusterState) => boolean
}

/** Reads values that a source stores. Leased values are handled elsewhere. */
export interface StoredValueReader {
  /** Reads all source paths that secrets use, each path once, and commits the changed values. Never rejects. */
  readonly follow: (client: ReadingSourceClient) => Promise<void>
  /**
   * Reads paths of one group at the same instant. `beside` lists existing secrets whose source paths are included in
   * the same read. If one of those secrets is out of date, its group is updated first. So a task never gets a mix of
   * old and new values.
   *
   * @param mayReuse - Whether a read from the last second may be reused.
   */
  readonly take: (
    client: ReadingSourceClient,
    froms: readonly string[],
    options: { readonly beside: readonly ExternalSecret[]; readonly mayReuse: boolean },
  ) => Promise<FetchedValueGroup>
}

export interface StoredValueReaderOptions extends ReadResultCommitterOptions, Pick<ManagerComponents, 'sleep'> {
  readonly index: ExternalSecretIndex
  readonly clientOf: (from: string) => SourceClient | null
}

/** How long a polling round collects answers for one commit. A slower answer goes into a later commit. */
const COMMIT_BATCH_WINDOW_MS = 1_000
/** The result of a read is reused for this time, because many tasks may start at once. */
const READ_CACHE_MS = 1_000
/**
 * The maximum number of reads of a group in one polling round. A group is read again if a concurrent change has made
 * the result outdated.
 */
const MAX_GROUP_READS_PER_POLL = 3

const hasFailedRead = (readings: SourceReadResults): boolean =>
  [...readings.values()].some((result) => result instanceof Error)

/** Returns copies of the values, in the order of the paths. Throws if any value is missing. */
function copyValuesFromReadResults(readings: SourceReadResults, froms: readonly string[]): readonly SourceValue[] {
  const values = froms.map((from) => {
    const result = readings.get(from) ?? sourceFailedError('the source gave no result')
    if (result instanceof Error) throw result
    return result
  })
  return values.map((value) => ({ value: value.clone(), lease: null }))
}

export function createStoredValueReader(options: StoredValueReaderOptions, signal: AbortSignal): StoredValueReader {
  const { store, now, sleep, index, clientOf } = options
  const clock: Clock = { now, sleep }
  const commitReadings = createSourceReadResultCommitter(options)
  /** The groups that are still being read or committed. */
  const underWay = new Set<string>()
  const recent = new Map<string, { readonly readings: Promise<SourceReadResults>; readonly at: number }>()

  const groupsOf = (client: ReadingSourceClient): ReadonlyMap<string, readonly ExternalSecret[]> => {
    const [state, groups] = [store.state(), new Map<string, ExternalSecret[]>()]
    for (const secret of index(state).all.values()) {
      if (clientOf(secret.from) !== client || belongsToEndedTask(state, secret)) continue
      const name = client.groupOf(secret.from)
      const group = groups.get(name) ?? []
      groups.set(name, group)
      group.push(secret)
    }
    return groups
  }

  const readGroup = async (
    client: ReadingSourceClient,
    secrets: readonly ExternalSecret[],
    more: readonly string[] = [],
  ) => {
    const froms = [...more, ...secrets.map(({ from }) => from)]
    const includes = (from: string): boolean =>
      clientOf(from) === client && client.groupOf(from) === client.groupOf(froms[0] ?? '')
    return { secrets, includes, readings: await client.read(froms, { isUrgent: more.length > 0 }) }
  }

  const followGroups = async (
    client: ReadingSourceClient,
    isDue: (name: string) => boolean,
    read: number,
  ): Promise<void> => {
    const groups = [...groupsOf(client)].filter(([name]) => isDue(name) && !underWay.has(name))
    const answered = new Map<string, SourceGroupReadResult>()
    let open = groups.length
    const allAnswered = new AbortController()
    const flush = async (): Promise<void> => {
      using gathering = createDeadline(allAnswered.signal, COMMIT_BATCH_WINDOW_MS, clock)
      if (!gathering.signal.aborted) await once(gathering.signal, 'abort')
      const batch = new Map(answered)
      answered.clear()
      const overtaken = await commitReadings(signal.aborted ? [] : [...batch.values()])
      for (const [name, group] of batch) {
        wipeAllSecrets(group.readings.values())
        underWay.delete(name)
        if (!overtaken.has(group)) batch.delete(name)
      }
      if (batch.size > 0 && read < MAX_GROUP_READS_PER_POLL)
        await followGroups(client, (name) => batch.has(name), read + 1)
    }
    await Promise.all(
      groups.map(async ([name, secrets]) => {
        underWay.add(name)
        answered.set(name, await readGroup(client, secrets))
        open -= 1
        if (open === 0) allAnswered.abort()
        // The call that adds the first answer to a batch also commits the batch.
        if (answered.size === 1) await flush()
      }),
    )
  }

  const readRecent = async (client: ReadingSourceClient, froms: readonly string[]): Promise<SourceReadResults> => {
    const key = JSON.stringify([...new Set(froms)].sort())
    const known = recent.get(key)
    if (known !== undefined && Math.abs(now() - known.at) < READ_CACHE_MS) return await known.readings
    const entry = { readings: client.read(froms, { isUrgent: true }), at: now() }
    const forget = (): void => {
      if (recent.get(key) === entry) recent.delete(key)
    }
    recent.set(key, entry)
    const readings = await entry.readings
    if (hasFailedRead(readings)) forget()
    void sleep(READ_CACHE_MS, { signal })
      .catch(() => undefined)
      .then(() => {
        forget()
        wipeAllSecrets(readings.values())
      })
    return readings
  }

  /**
   * Returns a function that checks whether the secrets in `beside` still have the values in `readings`. The values are
   * compared now, because they are wiped later.
   */
  const fitOf = (readings: SourceReadResults, beside: readonly ExternalSecret[]): FetchedValueGroup['fits'] => {
    const versions = beside.flatMap(({ id, from }) => {
      const value = readings.get(from)
      if (value === undefined || value instanceof Error) return []
      return {
        id,
        version: hasCurrentValue(store.state(), id, value) ? findExternalSecret(store.state(), id)?.valueVersion : null,
      }
    })
    return (state) => versions.every(({ id, version }) => findExternalSecret(state, id)?.valueVersion === version)
  }

  const take: StoredValueReader['take'] = async (client, froms, { beside, mayReuse }) => {
    const all = [...froms, ...beside.map(({ from }) => from)]
    const first = mayReuse ? await readRecent(client, all) : await client.read(all, { isUrgent: true })
    try {
      signal.throwIfAborted()
      const fits = fitOf(first, beside)
      if (fits(store.state())) return { values: copyValuesFromReadResults(first, froms), fits }
    } finally {
      if (!mayReuse) wipeAllSecrets(first.values())
    }
    const group = await readGroup(client, groupsOf(client).get(client.groupOf(froms[0] ?? '')) ?? [], froms)
    try {
      await commitReadings([group])
      return { values: copyValuesFromReadResults(group.readings, froms), fits: fitOf(group.readings, beside) }
    } finally {
      wipeAllSecrets(group.readings.values())
    }
  }

  return {
    take,
    follow: async (client) => {
      await followGroups(client, () => true, 1)
    },
  }
}
