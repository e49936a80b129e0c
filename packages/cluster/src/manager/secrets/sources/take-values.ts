import { inspectSecret, secretByName } from '@leastwise/secrets'
import { createId } from '@leastwise/tokens'
import { systemRandom } from '@leastwise/tokens/node'
import { asError, ClusterError } from '../../../errors.ts'
import { sourceFailed } from '../../../sources/source-failed.ts'
import type { ManagerParts } from '../../ports/parts.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import type { OutsideValue, SourceClient } from './source-client.ts'
import type { Receiver, SourceLimits } from './source-limits.ts'
import type { SourcedIndex } from './sourced-index.ts'
import type { SourcedReference } from './sourced-reference.ts'
import { labelsFrom, type SourcedSecret, sourcedSecret } from './sourced-secrets.ts'
import type { StoredValues, TakenGroup } from './stored-values.ts'

type Labels = Readonly<Record<string, string>>

/** The data for a secret whose value comes from a source. */
export interface TakenValue {
  readonly from: string
  /** The value. `settle` wipes it. */
  readonly value: Uint8Array
  readonly labels: Labels
}

/** Values that were read from their sources and are not committed yet. */
export interface TakenValues {
  readonly values: readonly TakenValue[]
  /** Waits for the commit of the values. If it fails, their leases are revoked. */
  readonly settle: (committed: Promise<unknown>) => Promise<void>
}

/** The secrets that are created from sources for one task. */
export interface TaskValues {
  /**
   * Returns the commands that create the secrets for the task on this node. Throws if a zone or service restriction
   * refuses the task.
   */
  readonly creations: (state: ClusterState, nodeId: string) => readonly ClusterCommand[]
  /** Returns the new secret for a reference; null if the reference names an existing secret of the cluster. */
  readonly secretOf: (reference: SourcedReference) => { readonly id: string; readonly name: string } | null
}

/**
 * Fetches values from their sources: all of them, or none.
 *
 * Both functions throw `SECRET_UNKNOWN`, `SECRET_NOT_GRANTED`, `SECRET_VALUE_SIZE`, `SOURCE_FAILED` or `USAGE`.
 */
export interface Taking {
  /** Fetches the value for a new secret. Fetches nothing if `from` is null. */
  readonly takeForSecret: (from: string | null, labels: Labels) => Promise<TakenValues>
  /**
   * Fetches the values for a new task. No source is contacted if no node can take the task, or if a restriction refuses
   * it.
   *
   * @param commit - Commits the task. It is called again if a secret of the task has changed since the values were
   * read.
   */
  readonly takeForTask: (
    references: readonly SourcedReference[],
    task: NewTask,
    commit: (own: TaskValues) => Promise<unknown>,
  ) => Promise<void>
}

interface NewTask extends Pick<Receiver, 'service'> {
  readonly id: string
  /** Chooses the node for the task, and returns the node's id. */
  readonly place: (state: ClusterState) => string
}

export interface TakingOptions extends Pick<ManagerParts, 'now' | 'store'> {
  readonly clientOf: (from: string) => SourceClient | null
  readonly index: SourcedIndex
  readonly limits: SourceLimits
  readonly stored: StoredValues
}

/** A new secret is read together with this many of the newest secrets of its group. Reading all would cost too much. */
const MAX_BESIDE = 8
/** A task's values are read at most this often while its other secrets keep changing. */
const MAX_ATTEMPTS = 8

export function createTaking({ store, now, clientOf, index, limits, stored }: TakingOptions): Taking {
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

  const revokeUnused = async (taken: readonly (Pick<OutsideValue, 'lease'> & { readonly from: string })[]) => {
    if (taken.every(({ lease }) => lease === null)) return
    // A commit that failed may still be in the log.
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
    facts: Pick<SourcedSecret, 'labels' | 'taskId'> & Parameters<StoredValues['take']>[2],
  ): Promise<TakenValues & Pick<TakenGroup, 'fits'>> => {
    const { labels, taskId, mayReuse } = facts
    const checks: TakenGroup['fits'][] = []
    const wanted = froms.map((from, at) => ({ from, at, client: clientFor(from), group: groupOf(from) ?? at }))
    const taken: (TakenValue & Pick<OutsideValue, 'lease'> & { readonly at: number })[] = []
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
          labels: labelsFrom(labels, { from: member.from, lease, taskId }),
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
  const namedIn = (references: readonly SourcedReference[]): readonly SourcedSecret[] => {
    const { secrets } = store.state()
    return references.flatMap(({ source, from, version }) =>
      from !== null || version !== undefined
        ? []
        : (sourcedSecret(inspectSecret(secrets, source) ?? secretByName(secrets, source)) ?? []),
    )
  }

  const takeForTask: Taking['takeForTask'] = async (references, { id: taskId, service, place }, commit) => {
    const own = references.filter(({ from }) => from !== null)
    const froms = own.flatMap(({ from }) => from ?? [])
    if (froms.length === 0) {
      await commit({ creations: () => [], secretOf: () => null })
      return
    }
    const chosen = place(store.state())
    await limits.locate(froms, { withLimited: true })
    for (const from of froms) limits.reachFor(store.state(), from, { nodeId: chosen, service })
    const unfit = sourceFailed('the source differs from the secrets of the task that follow it; try again later')
    for (let attempt = 1; ; attempt += 1) {
      const facts = { labels: {}, taskId, beside: namedIn(references), mayReuse: attempt === 1 }
      const { values, settle, fits } = await takeValues(froms, facts)
      const secrets = values.map((each, at) => ({ ...each, id: createId(systemRandom), name: `${taskId}.${at + 1}` }))
      const creations: TaskValues['creations'] = (state, nodeId) => {
        if (!fits(state)) throw unfit
        return secrets.map(({ id, name, value, labels, from }) => {
          // The new secret inherits the zone and service restrictions, because another task could refer to it by name.
          const reach = limits.reachFor(state, from, { nodeId, service })
          return { part: 'secrets', command: { type: 'create', id, name, value, labels, ...reach, now: now() } }
        })
      }
      const secretOf: TaskValues['secretOf'] = (reference) => {
        const secret = secrets[own.indexOf(reference)]
        return secret === undefined ? null : { id: secret.id, name: secret.from }
      }
      try {
        await settle(commit({ creations, secretOf }))
        return
      } catch (error) {
        if (error !== unfit || attempt === MAX_ATTEMPTS) throw error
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
      return await takeValues([from], { ...facts, beside: beside.slice(-MAX_BESIDE) })
    },
  }
}
