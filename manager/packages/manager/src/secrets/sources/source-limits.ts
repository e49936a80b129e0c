import { asError } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { inspectSecret } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { checkPlace, type Reach, reachOf } from '@leastwise/secrets/catalogue/reach.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { findTask } from '../../state/parts/tasks/task-list.ts'
import type { SourceClient } from './source-client.ts'
import type { ExternalSecretIndex } from './sourced-index.ts'
import type { ExternalSecret } from './sourced-secrets.ts'

/** A task that should get a value. */
export interface TaskReceivingSecret {
  readonly nodeId: string
  readonly service?: string | undefined
}

/**
 * Checks the tasks that name a `SOURCE:PATH` directly. Such a task must satisfy the zone and service restrictions of
 * the secrets that read the same location.
 */
export interface SourceRestrictions {
  /**
   * Resolves paths to their canonical locations in the source. `withLimited` also resolves the paths of the secrets
   * that have zone or service restrictions. `reachFor` needs those locations.
   */
  readonly locate: (froms: readonly string[], options: { readonly withLimited: boolean }) => Promise<void>
  /** Resolves the paths of all secrets again. Never rejects. */
  readonly locateAll: () => Promise<void>
  /**
   * Returns the zone and service restrictions of the first secret at this location that allows the task. The result is
   * empty if no secret at this location is restricted.
   *
   * @throws SecretsError `SECRET_WRONG_ZONE` or `SECRET_WRONG_SERVICE` if no restricted secret at this location allows
   * the task.
   */
  readonly reachFor: (state: ClusterState, from: string, receiver: TaskReceivingSecret) => Reach
  /**
   * Checks whether the task for which a secret was created may still get new values. Zone or service restrictions may
   * have been added since the secret's creation. Returns the error if the task is refused; otherwise null.
   */
  readonly refusalOf: (state: ClusterState, secret: ExternalSecret) => Error | null
  /** Returns the other secrets that read the same location in the source. */
  readonly copiesOf: (state: ClusterState, id: string) => readonly ExternalSecret[]
}

export interface SourceRestrictionsOptions extends Pick<ManagerComponents, 'now' | 'store'> {
  readonly index: ExternalSecretIndex
  readonly clientOf: (from: string) => SourceClient | null
}

/** A location is cached for this time, since many tasks may start at once. */
const LOCATION_CACHE_MS = 1_000
/**
 * An unused location stays in the cache for this time. The time is longer than the longest wait for a source while a
 * secret is created.
 */
const UNUSED_LOCATION_TTL_MS = 60_000

export function createSourceRestrictions({
  store,
  now,
  index,
  clientOf,
}: SourceRestrictionsOptions): SourceRestrictions {
  const locations = new Map<string, { readonly location: string; readonly at: number }>()

  const locateOne = async (from: string): Promise<void> => {
    const [client, known, at] = [clientOf(from), locations.get(from), now()]
    if (client === null || (known !== undefined && Math.abs(at - known.at) < LOCATION_CACHE_MS)) return
    try {
      locations.set(from, { location: await client.locate(from), at })
    } catch (error) {
      // After a failed lookup, the normalized path is cached as the location. So tasks that use other sources do not
      // wait for this lookup again.
      if (!locations.has(from)) locations.set(from, { location: client.normalize(from), at: -Infinity })
      throw error
    }
  }

  const spellingsOf = (from: string): readonly string[] => [
    clientOf(from)?.normalize(from) ?? from,
    locations.get(from)?.location ?? from,
  ]

  const atLocation = (from: string, secrets: Iterable<ExternalSecret>): readonly ExternalSecret[] => {
    const own = spellingsOf(from)
    return [...secrets].filter((secret) => spellingsOf(secret.from).some((spelling) => own.includes(spelling)))
  }

  const reachFor: SourceRestrictions['reachFor'] = (state, from, { nodeId, service }) => {
    const zone = nodeOf(state.membership, nodeId)?.zone
    const place = { ...(zone === undefined ? {} : { zone }), ...(service === undefined ? {} : { service }) }
    let refusal: SecretsError | null = null
    for (const secret of atLocation(from, index(state).limited.values()))
      try {
        checkPlace(secret, place)
        return reachOf(secret)
      } catch (error) {
        if (!(error instanceof SecretsError)) throw error
        const rule = `the limits of the secret ${secret.name} hold for its source, too`
        refusal ??= new SecretsError(error.code, `${rule}: ${error.message}`)
      }
    if (refusal !== null) throw refusal
    return {}
  }

  return {
    reachFor,
    locate: async (froms, { withLimited }) => {
      const clients = new Set(froms.map(clientOf))
      const limited = [...(withLimited ? index(store.state()).limited.values() : [])].map(({ from }) => from)
      const own = new Set([...froms, ...limited.filter((from) => clients.has(clientOf(from)))])
      // These restricted paths belong to sources that the task does not use. Their lookup errors are ignored, so that
      // the task is not refused because of them.
      const others = new Set(limited.filter((from) => !own.has(from) && !locations.has(from)))
      await Promise.all([...[...own].map(locateOne), Promise.allSettled([...others].map(locateOne))])
    },
    locateAll: async () => {
      const froms = new Set([...index(store.state()).all.values()].map(({ from }) => from))
      // An unused location stays in the cache for a while, because the location may belong to a secret that is about to
      // be committed.
      for (const [from, { at }] of locations)
        if (!froms.has(from) && now() - at > UNUSED_LOCATION_TTL_MS) locations.delete(from)
      await Promise.allSettled([...froms].map(locateOne))
    },
    refusalOf: (state, { id, from, taskId }) => {
      if (taskId === null) return null
      try {
        for (const user of inspectSecret(state.secrets, id)?.users ?? [])
          reachFor(state, from, { nodeId: user.nodeId, service: findTask(state.tasks, user.taskId)?.service })
        return null
      } catch (error) {
        return asError(error)
      }
    },
    copiesOf: (state, id) => {
      const { all } = index(state)
      const from = all.get(id)?.from
      // Each lease has a separate value, so a leased secret has no copies.
      if (from === undefined || clientOf(from)?.kind === 'leasing') return []
      return atLocation(from, all.values()).filter((secret) => secret.id !== id)
    },
  }
}
