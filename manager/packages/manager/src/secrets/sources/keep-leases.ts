import { asError, errorCodeOf } from '@leastwise/contract'
import { secretCatalogue } from '@leastwise/secrets/catalogue/catalogue.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { ClusterCommand } from '../../state/cluster-state.ts'
import { touchedSecrets } from '../../state/secrets/touched-secrets.ts'
import { hasCurrentValue } from './commit-readings.ts'
import type { LeasingSourceClient, SourceClient } from './source-client.ts'
import type { SourceRestrictions } from './source-limits.ts'
import {
  belongsToEndedTask,
  buildUpdateSourceLabelsCommands,
  type ExternalSecret,
  findExternalSecret,
  type SourceLease,
} from './sourced-secrets.ts'
import type { StaleSecretTracker } from './staleness.ts'

export interface LeaseRenewalOptions extends Pick<ManagerComponents, 'now' | 'sleep' | 'store'> {
  readonly clientOf: (from: string) => SourceClient | null
  readonly limits: SourceRestrictions
  readonly staleness: StaleSecretTracker
}

const SHORTEST_PAUSE_MS = 100
/** The longest single sleep. The clock is read again after each sleep, because the clock may have been adjusted. */
const LONGEST_PAUSE_MS = 30_000
/** The tolerance for comparing lifetimes. Sources round lifetimes to seconds. */
const LEASE_LIFETIME_TOLERANCE_MS = 1_000

/**
 * Returns the pause before the next attempt. The pause gets shorter as the lease nears its expiry, and longer again
 * after the expiry.
 */
function pauseMsAfterFailure(lease: SourceLease | null, now: number): number {
  const leftMs = lease === null ? -Infinity : lease.endsAt - now
  const ms = leftMs > 0 ? Math.max(leftMs / 4, SHORTEST_PAUSE_MS) : Math.max(-leftMs / 2, LEASE_LIFETIME_TOLERANCE_MS)
  return Math.min(ms, LONGEST_PAUSE_MS)
}

/** Whether a renewal has extended the lease. A lease at its maximum lifetime is not extended. */
const wasLeaseExtended = (before: SourceLease, after: SourceLease): boolean =>
  after.endsAt - before.endsAt > Math.min(LEASE_LIFETIME_TOLERANCE_MS, (before.endsAt - before.renewAt) / 2)

/**
 * Gives a secret a new value with a new lease. The former lease is not revoked, because tasks may still use the former
 * value.
 */
async function replaceLease(
  { store, now, limits }: LeaseRenewalOptions,
  client: LeasingSourceClient,
  secret: ExternalSecret,
) {
  const { id, from } = secret
  const refusal = limits.refusalOf(store.state(), secret)
  if (refusal !== null) throw refusal
  const { value, lease } = await client.lease(from)
  try {
    await store.commit((state): readonly ClusterCommand[] => {
      const present = findExternalSecret(state, id)
      // Another manager may have replaced the lease already.
      if (present === null || present.lease?.id !== secret.lease?.id) return []
      const labels = buildUpdateSourceLabelsCommands(present, { lease }, now())
      if (hasCurrentValue(state, id, value)) return labels
      return [
        ...labels,
        value.expose((bytes) => ({ part: 'secrets', command: { type: 'update', id, value: bytes, now: now() } })),
      ]
    })
  } finally {
    value[Symbol.dispose]()
    // Revokes the new lease if the lease was not stored in the log. The log is read first, because a commit that
    // reported a failure may still have been written. If the revocation fails, the unused lease expires.
    void store
      .upToDate()
      .then(async () => {
        if (findExternalSecret(store.state(), id)?.lease?.id !== lease.id) await client.revoke(lease.id)
      })
      .catch(() => undefined)
  }
}

/**
 * Renews the lease of one secret, and revokes the lease when the secret is removed.
 *
 * @param rest - A sleep function that returns early if the secret changes.
 */
async function keepLeaseAlive(
  options: LeaseRenewalOptions,
  client: LeasingSourceClient,
  { id, lease: first }: ExternalSecret,
  rest: (ms: number) => Promise<void>,
): Promise<void> {
  const { store, now, staleness } = options
  /**
   * The secret's current lease. If a renewal is not written to the log yet, this lease is newer than the lease in the
   * secret's label.
   */
  let held = first
  let isWriting = false
  let hasFailed = false
  let notBefore = -Infinity

  /** Writes the lease to the log. The next renewal does not wait for this write. */
  const writeLease = async (): Promise<void> => {
    if (isWriting) return
    isWriting = true
    await store
      .commit((state) => {
        const [secret, lease] = [findExternalSecret(state, id), held]
        if (secret === null || lease === null || secret.lease?.id !== lease.id) return []
        return secret.lease.endsAt < lease.endsAt ? buildUpdateSourceLabelsCommands(secret, { lease }, now()) : []
      })
      .catch(() => undefined)
    isWriting = false
  }

  const renew = async (lease: SourceLease | null): Promise<boolean> => {
    if (lease === null || lease.endsAt <= now()) return false
    const longer = await client.renew(lease.id).catch((error: unknown) => {
      // Only `SOURCE_FAILED` is rethrown. After any other error, the caller asks for a new lease, because the source
      // may still create one.
      if (errorCodeOf(error) === 'SOURCE_FAILED') throw error
      return null
    })
    if (longer === null || !wasLeaseExtended(lease, longer)) return false
    held = longer
    void writeLease()
    return true
  }

  for (
    let secret = findExternalSecret(store.state(), id);
    secret !== null;
    secret = findExternalSecret(store.state(), id)
  ) {
    const { lease } = secret
    if (held === null || lease?.id !== held.id || lease.endsAt > held.endsAt) held = lease
    const dueInMs = (held?.renewAt ?? -Infinity) - now()
    // If no renewal is due, the lease is valid, possibly because another manager has renewed it. So the recorded
    // failure is cleared.
    if (dueInMs > 0 && (hasFailed || secret.failure !== null)) void staleness.record([{ id, error: null }])
    if (dueInMs > 0) hasFailed = false
    // If the system clock was set back, `notBefore` is too far in the future. It is then reset, so that the pause does
    // not get longer.
    if (notBefore - now() > LONGEST_PAUSE_MS) notBefore = now()
    const waitMs = belongsToEndedTask(store.state(), secret) ? Infinity : Math.max(dueInMs, notBefore - now())
    if (waitMs > 0) {
      await rest(Math.min(waitMs, LONGEST_PAUSE_MS))
      continue
    }
    try {
      if (!(await renew(held))) await replaceLease(options, client, secret)
      notBefore = now() + SHORTEST_PAUSE_MS
    } catch (error) {
      hasFailed = true
      notBefore = now() + pauseMsAfterFailure(held, now())
      // `rest` throws if the manager is stopping. So an error that the shutdown has caused is not recorded as a failure
      // of the source.
      await rest(0)
      void staleness.record([{ id, error: asError(error) }])
    }
  }
  while (held !== null && held.endsAt > now())
    try {
      await client.revoke(held.id)
      return
    } catch {
      await rest(LONGEST_PAUSE_MS)
    }
}

/**
 * Renews each lease on its own schedule, so that no lease waits for another. Several managers may renew leases at the
 * same time.
 *
 * @throws the reason of `signal`.
 */
export async function keepLeasesAlive(options: LeaseRenewalOptions, signal: AbortSignal): Promise<void> {
  const { store, sleep, clientOf } = options
  /** For each secret id, the controller that wakes the secret's `keepLeaseAlive` loop. */
  const alarms = new Map<string, AbortController>()
  const start = async (client: LeasingSourceClient, secret: ExternalSecret): Promise<void> => {
    const rest = async (ms: number): Promise<void> => {
      signal.throwIfAborted()
      const alarm = new AbortController()
      alarms.set(secret.id, alarm)
      if (ms > 0) await sleep(ms, { signal: alarm.signal }).catch(() => undefined)
      signal.throwIfAborted()
    }
    alarms.set(secret.id, new AbortController())
    await keepLeaseAlive(options, client, secret, rest).catch(() => undefined)
    alarms.delete(secret.id)
  }
  let before = secretCatalogue.initial
  try {
    for await (const state of store.watch({ signal })) {
      for (const id of touchedSecrets(before, state.secrets)) {
        alarms.get(id)?.abort()
        const secret = alarms.has(id) ? null : findExternalSecret(state, id)
        const client = secret === null ? null : clientOf(secret.from)
        if (secret !== null && client?.kind === 'leasing') void start(client, secret)
      }
      before = state.secrets
    }
  } finally {
    for (const alarm of alarms.values()) alarm.abort()
  }
}
