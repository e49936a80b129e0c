import { CONDITION_KINDS, type Condition, conditionIdentityFieldsOf } from '@leastwise/contract'
import type { SecretSummary } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { JoinRefusalReporter } from '../../nodes/join-refusals.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { HealthConditionTracker } from '../../ports/condition-tracker.ts'
import type { ExternalSources } from '../../secrets/sources/external-sources.ts'
import { toExternalSecret } from '../../secrets/sources/sourced-secrets.ts'
import { listNewerCopyConditions } from '../../services/newer-copies.ts'
import type { ServiceReconciler } from '../../services/service-reconciler.ts'
import {
  findReportedNodeConditions,
  findZonesNotReady,
  listExpiringSecretConditions,
  listHeldBackNodeConditions,
  listRefusedSealedConditions,
  listRefusedSecretConditions,
  listStaleSecretConditions,
} from './find-conditions.ts'
import type { LogHealth } from './log-health.ts'
import { createTrustExpiryFinder } from './trust-expiry.ts'

export interface HealthConditionTrackerOptions
  extends Pick<ManagerComponents, 'announce' | 'engine' | 'nodeId' | 'now' | 'presence' | 'sleep' | 'store'> {
  readonly sources: Pick<ExternalSources, 'stale'>
  readonly reconciler: Pick<ServiceReconciler, 'conditions'>
  readonly joinRefusals?: Pick<JoinRefusalReporter, 'conditions'>
  readonly logHealth: LogHealth
  /** The directory with signed metadata that this manager serves, if it has one. */
  readonly trustPublic?: string | undefined
}

/** The pause between a change and the next check of the health conditions. */
const MIN_CHECK_PAUSE_MS = 1_000
/**
 * The ratio of the pause between two health checks to the duration of one check. A check scans all nodes and secrets,
 * so a large cluster gets a longer pause.
 */
const PAUSE_TO_CHECK_DURATION_RATIO = 50
const MAX_CHECK_PAUSE_MS = 15_000
/** The longest single sleep. A longer wait is split into steps, because timers have a maximum delay. */
const LONGEST_SLEEP_MS = 86_400_000

const healthConditionKey = (condition: Condition): string => JSON.stringify(conditionIdentityFieldsOf(condition))

/**
 * Whether a health condition has begun. Only three kinds can begin in the future. For any other
 * kind, a future timestamp comes from a manager whose clock is ahead.
 */
const hasHealthConditionBegun = ({ kind, since }: Condition, now: number): boolean =>
  since <= now || !['zone-not-ready', 'secret-expired', 'trust-expiring'].includes(kind)

function compareHealthConditions(a: readonly [string, Condition], b: readonly [string, Condition]): number {
  return CONDITION_KINDS.indexOf(a[1].kind) - CONDITION_KINDS.indexOf(b[1].kind) || a[1].since - b[1].since
}

export function createHealthConditionTracker(parts: HealthConditionTrackerOptions): HealthConditionTracker {
  const { store, engine, presence, sources, logHealth, now, sleep, announce } = parts
  const startedAt = now()
  const findTrustExpiry = createTrustExpiryFinder(parts.trustPublic)
  let standing: ReadonlyMap<string, Condition> = new Map()
  /** The time at which the next health condition begins if nothing changes. */
  let nextAt = Number.POSITIVE_INFINITY

  const list = (): readonly Condition[] => {
    const state = store.state()
    const ofLog = logHealth.condition()
    // While the log has a problem, this manager cannot see the workers that are connected to other managers. So a
    // `zone-not-ready` condition is then listed only if it was listed before.
    const isKnown = (zone: Condition): boolean =>
      (ofLog === null && presence.isCurrent()) || standing.has(healthConditionKey(zone))
    const found = [
      ...(ofLog === null ? [] : [ofLog]),
      ...findZonesNotReady(parts, startedAt).filter(isKnown),
      ...listStaleSecretConditions(state, sources.stale()),
      ...listExpiringSecretConditions(state),
      ...listRefusedSecretConditions(state),
      ...listHeldBackNodeConditions(state),
      ...listRefusedSealedConditions(state, now()),
      ...findTrustExpiry(state.publication, now()),
      ...findReportedNodeConditions(parts),
      ...parts.reconciler.conditions(),
      ...listNewerCopyConditions(state),
      ...(parts.joinRefusals?.conditions() ?? []),
    ]
    const [before, at] = [standing, now()]
    const after: [string, Condition][] = []
    nextAt = Number.POSITIVE_INFINITY
    for (const condition of found) {
      const key = healthConditionKey(condition)
      // Four kinds of health condition keep their original start time. `zone-not-ready` keeps it because a new worker
      // ends the condition only when that worker is ready. The others keep it because the log does not say
      // when the failure began.
      const keepsStart = ['zone-not-ready', 'trust-stale', 'engine-unreachable', 'sealed-value-refused'].includes(
        condition.kind,
      )
      const since = keepsStart ? (before.get(key)?.since ?? condition.since) : condition.since
      if (hasHealthConditionBegun({ ...condition, since }, at)) after.push([key, { ...condition, since }])
      else nextAt = Math.min(nextAt, since)
    }
    const current = new Map(after.sort(compareHealthConditions))
    standing = current
    for (const [key, one] of before)
      if (!current.has(key)) announce({ event: 'condition-ended', ...conditionIdentityFieldsOf(one) })
    for (const [key, { since: _, from: _from, ...one }] of current)
      if (!before.has(key)) announce({ event: 'condition-began', ...one })
    return [...current.values()]
  }

  const ofSecret = (secret: SecretSummary): readonly Condition[] => {
    const state = store.state()
    return [
      ...listStaleSecretConditions(state, toExternalSecret(secret) === null ? [] : sources.stale()),
      ...listExpiringSecretConditions(state, [secret.id]),
      ...listRefusedSecretConditions(state),
      ...listHeldBackNodeConditions(state, [secret.id]),
      ...listRefusedSealedConditions(state, now(), [secret.id]).map(
        (one) => standing.get(healthConditionKey(one)) ?? one,
      ),
    ].filter((one) => one.secretId === secret.id && hasHealthConditionBegun(one, now()))
  }

  const run = async (signal: AbortSignal): Promise<void> => {
    let pauseMs = MIN_CHECK_PAUSE_MS
    let timer = new AbortController()
    const look = (): void => {
      signal.throwIfAborted()
      const began = performance.now()
      list()
      pauseMs = Math.min(
        Math.max(MIN_CHECK_PAUSE_MS, (performance.now() - began) * PAUSE_TO_CHECK_DURATION_RATIO),
        MAX_CHECK_PAUSE_MS,
      )
      timer.abort()
      timer = new AbortController()
      if (nextAt === Number.POSITIVE_INFINITY) return
      sleep(Math.min(Math.max(nextAt - now(), 1), LONGEST_SLEEP_MS), { signal: timer.signal })
        .then(look)
        .catch(() => undefined)
    }
    const follow = async (changes: AsyncIterable<unknown>): Promise<void> => {
      for await (const _change of changes) {
        await sleep(pauseMs, { signal })
        look()
      }
    }
    /**
     * With a shared log, the health conditions are checked periodically. This manager gets no event when the log has an
     * outage, or when the workers of another manager change.
     */
    async function* checks(): AsyncGenerator<boolean, void, void> {
      for (;;) yield await logHealth.check('background')
    }
    async function* writeFailures({ writeFailure }: typeof engine): AsyncGenerator<unknown, void, void> {
      for (let seen: Error | null = null; writeFailure !== undefined; yield (seen = writeFailure.current())) {
        if (seen === writeFailure.current()) await writeFailure.changed.wait(signal)
        signal.throwIfAborted()
      }
    }
    const sources =
      engine.kind === 'file'
        ? [store.watch({ signal }), presence.watchHere({ signal }), writeFailures(engine)]
        : [checks()]
    try {
      look()
      await Promise.all(sources.map(follow))
    } finally {
      timer.abort()
    }
  }

  return { list, ofSecret, checkLog: async () => await logHealth.check('operator'), run }
}
