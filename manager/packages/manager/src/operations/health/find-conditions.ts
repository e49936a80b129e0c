import { valuesOfMap } from '@leastwise/base'
import type { Condition } from '@leastwise/contract'
import { listNodes } from '@leastwise/membership/membership/membership-state.ts'
import { secretCatalogue } from '@leastwise/secrets/catalogue/catalogue.ts'
import { grantOf, inspectSecret, listSecrets, secretVersions } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import { toExternalSecret } from '../../secrets/sources/sourced-secrets.ts'
import type { StaleSecret } from '../../secrets/sources/staleness.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { activeNodeReadersOf } from '../../state/parts/secrets/grant-book.ts'
import { isSealedSecret } from '../../state/parts/secrets/sealed-secrets.ts'
import { lastRestoreTimeOf } from '../../state/restores/last-restore.ts'
import { changedSecrets } from '../../state/secrets/secret-queries.ts'
import { nodeStateOf } from '../nodes/node-answer.ts'

/** How long a worker may take to connect after it has joined, or after this manager has started. */
export const CONNECT_GRACE_MS = 10_000

const secretIdAndNameOf = ({ secrets }: ClusterState, secretId: string): Pick<Condition, 'secret' | 'secretId'> => ({
  secretId,
  secret: inspectSecret(secrets, secretId)?.name ?? '',
})

function sourceOf({ secrets }: ClusterState, secretId: string): Pick<Condition, 'from'> {
  const from = toExternalSecret(inspectSecret(secrets, secretId))?.from
  return from === undefined ? {} : { from }
}

/**
 * Returns a health condition for each zone without a ready worker. The condition's start time is in the future while a
 * worker still has time to connect.
 */
export function findZonesNotReady(
  parts: Pick<ManagerComponents, 'nodeId' | 'now' | 'presence' | 'store'>,
  startedAt: number,
): readonly Condition[] {
  const [now, lagMs] = [parts.now(), parts.presence.lagMs ?? 0]
  const ready = new Set<string | undefined>()
  const others = new Map<string | undefined, number>()
  for (const { nodeId, role, zone, admittedAt } of listNodes(parts.store.state().membership)) {
    if (role !== 'worker' || ready.has(zone)) continue
    const state = nodeStateOf(parts, nodeId)
    if (state === 'ready') {
      ready.add(zone)
      continue
    }
    // An agent without functions may run only now and then. Its absence keeps no task from running.
    if (parts.presence.seen(nodeId).takesNoTasks === true) continue
    const since =
      state === 'unknown'
        ? Math.max(startedAt, admittedAt) + CONNECT_GRACE_MS + lagMs
        : Math.min(now + lagMs, (parts.presence.seen(nodeId).heardAt ?? now - lagMs) + lagMs)
    others.set(zone, Math.max(others.get(zone) ?? since, since))
  }
  return [...others].flatMap(([zone, since]): readonly Condition[] => {
    if (zone === undefined) return ready.size > 0 ? [] : [{ kind: 'zone-not-ready', since }]
    return ready.has(zone) ? [] : [{ kind: 'zone-not-ready', zone, since }]
  })
}

/**
 * Returns health conditions for the secrets that could not be updated from their source, and for the expiry of those
 * secrets' leases.
 */
export const listStaleSecretConditions = (state: ClusterState, stale: readonly StaleSecret[]): readonly Condition[] =>
  stale.flatMap(({ secretId, code, cause, since }): readonly Condition[] => {
    const secret = inspectSecret(state.secrets, secretId)
    const endsAt = secret === null ? undefined : toExternalSecret(secret)?.lease?.endsAt
    return [
      { kind: 'secret-stale', ...secretIdAndNameOf(state, secretId), code, reason: cause, since },
      ...(endsAt === undefined
        ? []
        : [
            {
              kind: 'secret-expired',
              ...secretIdAndNameOf(state, secretId),
              ...sourceOf(state, secretId),
              since: endsAt,
            } as const,
          ]),
    ]
  })

/**
 * Returns health conditions for the secrets whose current value has an expiry time, in the past or the future. Only an
 * update sets an expiry time.
 */
export const listExpiringSecretConditions = (
  state: ClusterState,
  ids: readonly string[] = changedSecrets(secretCatalogue.initial, state.secrets),
): readonly Condition[] =>
  ids.flatMap((secretId): readonly Condition[] => {
    const current = secretVersions(state.secrets, secretId).find((one) => one.state === 'current')
    if (current?.expiresAt === undefined) return []
    const { valueVersion: version, expiresAt: since } = current
    const sealed = isSealedSecret(state, secretId) ? ({ sealed: true } as const) : {}
    return [{ kind: 'secret-expired', ...secretIdAndNameOf(state, secretId), ...sealed, version, since }]
  })

/**
 * Returns a health condition for each active task whose node has refused a secret version that the task should have
 * now.
 */
export const listRefusedSecretConditions = (state: ClusterState): readonly Condition[] =>
  [...valuesOfMap(state.receipts.refusing)].flatMap(({ taskId, nodeId, secrets }) => {
    const granted = grantOf(state.secrets, taskId)?.secretIds ?? []
    return granted.flatMap((secretId): readonly Condition[] => {
      const refusals = Object.hasOwn(secrets, secretId) ? secrets[secretId]?.refusals : undefined
      if (refusals === undefined) return []
      const wanted = secretVersions(state.secrets, secretId).filter(
        (one) => one.state === 'current' || one.state === 'next',
      )
      const refusal = refusals.find(({ version }) => wanted.some(({ valueVersion }) => valueVersion === version))
      if (refusal === undefined) return []
      const { version, reason, at: since } = refusal
      return [{ kind: 'task-held-back', ...secretIdAndNameOf(state, secretId), version, taskId, nodeId, reason, since }]
    })
  })

/** Returns a health condition for each node that reads a secret without a task, and keeps a value that a restore lost. */
export function listHeldBackNodeConditions(state: ClusterState, ids?: readonly string[]): readonly Condition[] {
  const since = lastRestoreTimeOf(state)
  if (since === 0) return []
  return (ids ?? listSecrets(state.secrets).map(({ id }) => id)).flatMap((secretId) => {
    if (isSealedSecret(state, secretId)) return []
    const version = inspectSecret(state.secrets, secretId)?.valueVersion ?? -1
    return activeNodeReadersOf(state.grants, secretId)
      .filter(({ holding }) => holding.refused === version)
      .map(
        ({ nodeId }): Condition => ({
          kind: 'node-held-back',
          ...sourceOf(state, secretId),
          ...secretIdAndNameOf(state, secretId),
          version,
          nodeId,
          since,
        }),
      )
  })
}

/** Returns a health condition for each node that reads a sealed secret without a task, and refuses a valid version. */
export const listRefusedSealedConditions = (
  state: ClusterState,
  now: number,
  ids: Iterable<string> = valuesOfMap(state.sealed),
): readonly Condition[] =>
  [...ids].flatMap((secretId) =>
    activeNodeReadersOf(state.grants, secretId).flatMap(
      ({ nodeId, holding: { refused: version, held } }): readonly Condition[] => {
        if (version === 0 || !isSealedSecret(state, secretId)) return []
        // A restored log may say that the node holds a version that it has replaced since.
        const isHeld = held.some((one) => one.version === version && one.heldAt >= lastRestoreTimeOf(state))
        const valid = secretVersions(state.secrets, secretId).find(({ valueVersion }) => valueVersion === version)
        if (isHeld || (valid?.state !== 'current' && valid?.state !== 'next')) return []
        return [{ kind: 'sealed-value-refused', ...secretIdAndNameOf(state, secretId), version, nodeId, since: now }]
      },
    ),
  )

/** Returns the health conditions that connected nodes report: a failed refresh of signed metadata, or a stopped engine. */
export const findReportedNodeConditions = ({
  now,
  presence,
  store,
}: Pick<ManagerComponents, 'now' | 'presence' | 'store'>): readonly Condition[] =>
  listNodes(store.state().membership).flatMap(({ nodeId }): readonly Condition[] => {
    const { engine, refreshFailure: code } = presence.abilitiesOf(nodeId) ?? {}
    if (presence.get(nodeId) !== 'ready') return []
    return [
      ...(code === undefined ? [] : [{ kind: 'trust-stale', nodeId, code, since: now() } as const]),
      ...(engine?.isDown === true ? [{ kind: 'engine-unreachable', nodeId, since: now() } as const] : []),
    ]
  })
