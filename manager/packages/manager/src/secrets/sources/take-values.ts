import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { asError, ClusterError } from '@leastwise/contract'
import { inspectSecret, secretByName } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { createId } from '@leastwise/tokens/id.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import { sourceFailedError } from '../../sources/source-failed.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import type { SourceClient, SourceValue } from './source-client.ts'
import type { SourceRestrictions, TaskReceivingSecret } from './source-limits.ts'
import type { ExternalSecretIndex } from './sourced-index.ts'
import type { ExternalSecretReference } from './sourced-reference.ts'
import { buildSourceLabels, type ExternalSecret, toExternalSecret } from './sourced-secrets.ts'
import type { FetchedValueGroup, StoredValueReader } from './stored-values.ts'

type SecretLabels = Readonly<Record<string, string>>

/** The data for a secret whose value comes from a source. */
export interface FetchedValue {
  readonly from: string
  /** The secret value. {@link FetchedValues.settle} wipes it. */
  readonly value: Uint8Array
  readonly labels: SecretLabels
}

/** Values that were read from their sources and are not committed yet. */
export interface FetchedValues {
  readonly values: readonly FetchedValue[]
  /** Waits for the commit of the values. If the commit fails, the leases of the values are revoked. */
  readonly settle: (committed: Promise<unknown>) => Promise<void>
}

/** The secrets that are created from sources for one task. */
export interface FetchedTaskSecrets {
  /**
   * Returns the commands that create the secrets for the task on this node. Throws if a zone or service restriction
   * refuses the task.
   */
  readonly creations: (state: ClusterState, nodeId: string) => readonly ClusterCommand[]
  /** Throws if a zone or service restriction does not allow a task on this node to get the values. */
  readonly checkNode: (state: ClusterState, nodeId: string) => void
  /** Returns the new secret for a reference; null if the reference names an existing secret of the cluster. */
  readonly secretOf: (reference: ExternalSecretReference) => { readonly id: string; readonly name: string } | null
}

/**
 * Fetches values from their sources. Either all values are fetched, or none.
 *
 * Both functions throw `SECRET_UNKNOWN`, `SECRET_NOT_GRANTED`, `SECRET_VALUE_SIZE`, `SOURCE_FAILED` or `USAGE`.
 */
export interface ValueFetcher {
  /** Fetches the value for a new secret. Fetches nothing if `from` is null. */
  readonly takeForSecret: (from: string | null, labels: SecretLabels) => Promise<FetchedValues>
  /**
   * Fetches the values for a new task. No source is contacted if no node can take the task, or if a zone or service
   * restriction refuses the task.
   *
   * @param commit - Commits the task. This callback is called again if a secret of the task has changed since the
   * values were read.
   */
  readonly takeForTask: (
    references: readonly ExternalSecretReference[],
    task: NewTask,
    commit: (own: FetchedTaskSecrets) => Promise<unknown>,
  ) => Promise<void>
}

interface NewTask extends Pick<TaskReceivingSecret, 'service'> {
  readonly id: string
  /** Chooses the node for the task among those that `checkNode` accepts, and returns the node's id. */
  readonly place: (state: ClusterState, checkNode?: FetchedTaskSecrets['checkNode']) => string
}

export interface ValueFetcherOptions extends Pick<ManagerComponents, 'now' | 'store'> {
  readonly clientOf: (from: string) => SourceClient | null
  readonly index: ExternalSecretIndex
  readonly limits: SourceRestrictions
  readonly stored: StoredValueReader
}

/**
 * When the source path of a new secret is read, the paths of the newest secrets in the same group are also read. This
 * is the limit on those secrets. Reading the paths of all secrets in the group would be too slow.
 */
const MAX_SECRETS_READ_TOGETHER = 8
/**
 * The maximum number of attempts to read a task's values. The values are read again if another secret of the task has
 * changed meanwhile.
 */
const MAX_TASK_VALUE_READ_ATTEMPTS = 8

export function createValueFetcher({ store, now, clientOf, index, limits, stored }: ValueFetcherOptions): ValueFetcher {
  const clientFor = (from: string): SourceClient => {
    const client = clientOf(from)
    if (client !== null) return client
    throw new ClusterError(
      'USAGE',
      'this manager has no source of that name; write SOURCE:PATH, and start the manager with the source',
    )
  }

  const groupOf = (from: string): string | null => {
    const client = clientOf(from)
    return client?.kind === 'reading' ? client.groupOf(from) : null
  }

  const revokeUnused = async (taken: readonly (Pick<SourceValue, 'lease'> & { readonly from: string })[]) => {
    if (taken.every(({ lease }) => lease === null)) return
    // The log is read first, because a commit that reported a failure may still have been written.
    await store.upToDate()
    const used = new Set([...index(store.state()).all.values()].map(({ from, lease }) => `${from} ${lease?.id ?? ''}`))
    await Promise.allSettled(
      taken.map(async ({ from, lease }) => {
        const client = clientFor(from)
        if (lease !== null && client.kind === 'leasing' && !used.has(`${from} ${lease.id}`))
          await client.revoke(lease.id)
      }),
    )
  }

  const takeValues = async (
    froms: readonly string[],
    facts: Pick<ExternalSecret, 'labels' | 'taskId'> & Parameters<StoredValueReader['take']>[2],
  ): Promise<FetchedValues & Pick<FetchedValueGroup, 'fits'>> => {
    const { labels, taskId, mayReuse } = facts
    const checks: FetchedValueGroup['fits'][] = []
    const wanted = froms.map((from, at) => ({ from, at, client: clientFor(from), group: groupOf(from) ?? at }))
    const taken: (FetchedValue & Pick<SourceValue, 'lease'> & { readonly at: number })[] = []
    const takeGroup = async ({ from, client, group }: (typeof wanted)[number]): Promise<void> => {
      const members = wanted.filter((one) => one.group === group)
      const paths = members.map((one) => one.from)
      const beside = facts.beside.filter((secret) => groupOf(secret.from) === group)
      const { values, fits } =
        client.kind === 'leasing'
          ? { values: [await client.lease(from)], fits: () => true }
          : await stored.take(client, paths, { beside, mayReuse })
      checks.push(fits)
      for (const [place, { value, lease }] of values.entries()) {
        const member = members[place] ?? { from, at: place }
        taken.push({
          from: member.from,
          at: member.at,
          lease,
          value: value.expose((bytes) => Uint8Array.from(bytes)),
          labels: buildSourceLabels(labels, { from: member.from, lease, taskId }),
        })
        value[Symbol.dispose]()
      }
    }
    const settle = async (committed: Promise<unknown>): Promise<void> => {
      try {
        await committed
      } catch (error) {
        // A failed revocation is ignored, because the lease expires anyway.
        await revokeUnused(taken).catch(() => undefined)
        throw error
      } finally {
        for (const { value } of taken) value.fill(0)
      }
    }
    const results = await Promise.allSettled(
      [...new Map(wanted.map((one) => [one.group, one])).values()].map(takeGroup),
    )
    const failure = results.find((result) => result.status === 'rejected')
    if (failure !== undefined) await settle(Promise.reject(asError(failure.reason)))
    return { values: taken.sort((a, b) => a.at - b.at), settle, fits: (state) => checks.every((fits) => fits(state)) }
  }

  /** Returns the task's secrets that come from a source. References to a pinned version are left out. */
  const namedIn = (references: readonly ExternalSecretReference[]): readonly ExternalSecret[] => {
    const { secrets } = store.state()
    return references.flatMap(({ source, from, version }) =>
      from !== null || version !== undefined
        ? []
        : (toExternalSecret(inspectSecret(secrets, source) ?? secretByName(secrets, source)) ?? []),
    )
  }

  const takeForTask: ValueFetcher['takeForTask'] = async (references, { id: taskId, service, place }, commit) => {
    const own = references.filter(({ from }) => from !== null)
    const froms = own.flatMap(({ from }) => from ?? [])
    if (froms.length === 0) {
      await commit({ creations: () => [], checkNode: () => undefined, secretOf: () => null })
      return
    }
    const checkNode: FetchedTaskSecrets['checkNode'] = (state, nodeId) => {
      for (const from of froms) limits.reachFor(state, from, { nodeId, service })
    }
    place(store.state())
    await limits.locate(froms, { withLimited: true })
    checkNode(store.state(), place(store.state(), checkNode))
    const unfit = sourceFailedError('the source differs from the secrets of the task that follow it; try again later')
    for (let attempt = 1; ; attempt += 1) {
      const facts = { labels: {}, taskId, beside: namedIn(references), mayReuse: attempt === 1 }
      const { values, settle, fits } = await takeValues(froms, facts)
      const secrets = values.map((each, at) => ({ ...each, id: createId(systemRandom), name: `${taskId}.${at + 1}` }))
      const creations: FetchedTaskSecrets['creations'] = (state, nodeId) => {
        if (!fits(state)) throw unfit
        return secrets.map(({ id, name, value, labels, from }) => {
          // The new secret gets the zone and service restrictions of its source path, because another task could refer
          // to the new secret by name.
          const reach = limits.reachFor(state, from, { nodeId, service })
          return { part: 'secrets', command: { type: 'create', id, name, value, labels, ...reach, now: now() } }
        })
      }
      const secretOf: FetchedTaskSecrets['secretOf'] = (reference) => {
        const secret = secrets[own.indexOf(reference)]
        return secret === undefined ? null : { id: secret.id, name: secret.from }
      }
      try {
        await settle(commit({ creations, checkNode, secretOf }))
        return
      } catch (error) {
        if (error !== unfit || attempt === MAX_TASK_VALUE_READ_ATTEMPTS) throw error
      }
    }
  }

  return {
    takeForTask,
    takeForSecret: async (from, labels) => {
      const facts = { labels, taskId: null, mayReuse: false }
      if (from === null) return await takeValues([], { ...facts, beside: [] })
      const group = groupOf(from)
      const beside = [...index(store.state()).named.values()].filter((secret) => groupOf(secret.from) === group)
      await limits.locate([from], { withLimited: false })
      return await takeValues([from], { ...facts, beside: beside.slice(-MAX_SECRETS_READ_TOGETHER) })
    },
  }
}
