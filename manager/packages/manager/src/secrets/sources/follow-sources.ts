import { sourceFailedError } from '../../sources/source-failed.ts'
import type { ClusterCommand } from '../../state/cluster-state.ts'
import { keepLeasesAlive, type LeaseRenewalOptions } from './keep-leases.ts'
import type { SourceClient } from './source-client.ts'
import type { ExternalSecretIndex } from './sourced-index.ts'
import { belongsToEndedTask } from './sourced-secrets.ts'
import type { StoredValueReader } from './stored-values.ts'

// Limit: time between two reads of a source of secrets. Beyond it: a change waits for the next read.
const SOURCE_POLL_INTERVAL_MS = 30_000
/** At most this many secrets of ended tasks are removed in one log entry. */
const REMOVALS_PER_COMMIT = 1_000

export interface FollowSourcesOptions extends LeaseRenewalOptions {
  readonly clients: readonly SourceClient[]
  readonly index: ExternalSecretIndex
  readonly stored: StoredValueReader
}

/** Removes the secrets that were created for tasks which have ended. */
async function removeSecretsOfEndedTasks({ store, index, clientOf }: FollowSourcesOptions): Promise<void> {
  const ended = [...index(store.state()).all.values()].filter(
    (secret) => clientOf(secret.from) !== null && belongsToEndedTask(store.state(), secret),
  )
  for (let at = 0; at < ended.length; at += REMOVALS_PER_COMMIT)
    await store.commit((state) =>
      ended
        .slice(at, at + REMOVALS_PER_COMMIT)
        .filter((secret) => belongsToEndedTask(state, secret))
        .map(({ id }): ClusterCommand => ({ part: 'secrets', command: { type: 'remove', id } })),
    )
}

async function reportMissingSources({ store, index, clientOf, staleness }: FollowSourcesOptions): Promise<void> {
  const error = sourceFailedError('a manager was started without this source; start each manager with it')
  await staleness.record(
    [...index(store.state()).all.values()]
      .filter((secret) => clientOf(secret.from) === null && !belongsToEndedTask(store.state(), secret))
      .map(({ id }) => ({ id, error })),
  )
}

/**
 * Keeps secrets in sync with their sources. A changed value becomes the next version, credentials and leases are
 * renewed, and a secret made for one task is removed when that task ends. Each of these jobs has its own schedule, so
 * no job waits for another. Several managers may run these jobs at the same time.
 *
 * @throws the reason of `signal`.
 */
export async function followSources(options: FollowSourcesOptions, signal: AbortSignal): Promise<void> {
  const { clients, stored, limits, staleness, sleep } = options
  const eachRound = async (job: () => Promise<void>): Promise<void> => {
    for (;;) {
      // A failure is ignored, because the next polling round tries again.
      const done = job().catch(() => undefined)
      await Promise.all([sleep(SOURCE_POLL_INTERVAL_MS, { signal }), done])
    }
  }
  const startReads = async (): Promise<void> => {
    staleness.forgetRemoved()
    // The reads are not awaited, so that a slow group of source paths does not delay other groups. `follow` skips a
    // group that is still being read.
    for (const client of clients) if (client.kind === 'reading') stored.follow(client).catch(() => undefined)
    await limits.locateAll()
  }
  await Promise.all([
    eachRound(startReads),
    eachRound(async () => {
      await Promise.all([reportMissingSources(options), removeSecretsOfEndedTasks(options)])
    }),
    ...clients.map(async (client) => {
      await client.keepAccess()
    }),
    ...(clients.some(({ kind }) => kind === 'leasing') ? [keepLeasesAlive(options, signal)] : []),
  ])
}
