import { inspectSecret, secretHasValue } from '@leastwise/secrets'
import { asError, ClusterError } from '../../errors.ts'
import type { ClusterCommand, ClusterState } from '../cluster-state.ts'
import type { Needs } from '../parts.ts'
import type { Outside, OutsideValue } from './outside.ts'
import {
  type HeldLease,
  heldLease,
  labelsFrom,
  type SourcedSecret,
  sourcedSecret,
  sourcedSecrets,
} from './sourced-secrets.ts'

/** So often the sources are asked for what has changed. */
const ASK_EVERY_MS = 30_000
/** Leases may be shorter than that. */
const SHORTEST_PAUSE_MS = 1_000

export interface FollowingOptions extends Needs<'announce' | 'now' | 'sleep' | 'store'> {
  readonly outside: Outside
}

/** Whether the secret was made for a task that has ended. */
const isForNobody = ({ secrets }: ClusterState, { id, taskId }: SourcedSecret): boolean =>
  taskId !== null && inspectSecret(secrets, id)?.users.length === 0

/** The secret with another lease; nothing when somebody has removed it, or has given it another source. */
function relabelled(
  state: ClusterState,
  { id, from }: SourcedSecret,
  lease: HeldLease | null,
  now: number,
): readonly ClusterCommand[] {
  const secret = inspectSecret(state.secrets, id)
  const sourced = secret === null ? null : sourcedSecret(secret)
  if (secret === null || sourced?.from !== from || (sourced.lease === null && lease === null)) return []
  const { version } = secret
  const labels = labelsFrom(secret.labels, { ...sourced, lease })
  return [{ part: 'secrets', command: { type: 'update-labels', id, labels, version, now } }]
}

/** The secret with what its source has now. */
function updated(
  state: ClusterState,
  secret: SourcedSecret,
  { value, lease }: OutsideValue,
  now: number,
): readonly ClusterCommand[] {
  const { id, from } = secret
  const before = inspectSecret(state.secrets, id)
  if (before === null || sourcedSecret(before)?.from !== from) return []
  const commands = relabelled(state, secret, lease, now)
  return value.expose((bytes) =>
    secretHasValue(state.secrets, id, bytes)
      ? commands
      : [{ part: 'secrets', command: { type: 'update', id, value: bytes, now } }, ...commands],
  )
}

/**
 * Keeps secrets as they are at their sources: a changed value becomes the next version, leases are renewed, and what was made for one task is given back after its end. What a source
 * does not say leaves everything as it is. Several managers may do this at once.
 *
 * @throws the reason of `signal`.
 */
export async function followSources(
  { store, outside, now, sleep }: FollowingOptions,
  signal: AbortSignal,
): Promise<void> {
  const missing = new ClusterError(
    'SOURCE_FAILED',
    'a manager was started without this source; start it with the source',
  )
  await outside.staleness.record(
    sourcedSecrets(store.state())
      .filter((secret) => outside.sourceIn(secret.from) === null && !isForNobody(store.state(), secret))
      .map(({ id }) => ({ id, error: missing })),
  )
  if (outside.isEmpty) return
  /** By the ids of their secrets, which may be gone. */
  const leases = new Map<string, HeldLease & Pick<SourcedSecret, 'from'>>()

  const keepUp = async (secret: SourcedSecret): Promise<void> => {
    const { lease, from } = secret
    const lifetimeMs = lease !== null && lease.endsAt > now() ? await outside.renew(from, lease.id) : null
    // At last a source gives no more time. The next value comes while this one is good.
    if (lease !== null && lifetimeMs !== null && now() + lifetimeMs > lease.endsAt + SHORTEST_PAUSE_MS) {
      const longer = heldLease(lease.id, lifetimeMs, now())
      await store.commit((state) => relabelled(state, secret, longer, now()))
      return
    }
    const taken = await outside.take(from)
    try {
      await store.commit((state) => updated(state, secret, taken, now()))
    } finally {
      taken.value[Symbol.dispose]()
      const kept = inspectSecret(store.state().secrets, secret.id)
      const isKept = kept !== null && sourcedSecret(kept)?.lease?.id === taken.lease?.id
      // Otherwise each attempt would leave a value at the source that nobody uses.
      if (taken.lease !== null && !isKept) await outside.revoke(from, taken.lease.id).catch(() => undefined)
    }
  }

  const keepAllUp = async (secrets: readonly SourcedSecret[]): Promise<void> => {
    for (const secret of secrets) {
      try {
        await keepUp(secret)
        await outside.staleness.record([{ id: secret.id, error: null }])
      } catch (error) {
        signal.throwIfAborted()
        await outside.staleness.record([{ id: secret.id, error: asError(error) }])
      }
    }
  }

  const ours = (): readonly SourcedSecret[] => {
    const secrets = sourcedSecrets(store.state()).filter(({ from }) => outside.sourceIn(from) !== null)
    for (const { id, from, lease } of secrets) if (lease !== null) leases.set(id, { ...lease, from })
    return secrets
  }

  const giveBack = async (): Promise<void> => {
    const ended = ours().filter((secret) => isForNobody(store.state(), secret))
    if (ended.length > 0)
      await store.commit((state) =>
        ended
          .filter((secret) => isForNobody(state, secret))
          .map(({ id }) => ({ part: 'secrets', command: { type: 'remove', id } }) as const),
      )
    for (const [secretId, { id, from, endsAt }] of leases) {
      if (inspectSecret(store.state().secrets, secretId) !== null) continue
      const isOver =
        endsAt <= now() ||
        (await outside.revoke(from, id).then(
          () => true,
          () => false,
        ))
      if (isOver) leases.delete(secretId)
    }
  }

  for (let askAt = now(); ; ) {
    signal.throwIfAborted()
    await giveBack()
    const isTime = now() >= askAt
    if (isTime) askAt = now() + ASK_EVERY_MS
    const due = ours().filter(({ lease }) => (lease === null ? isTime : lease.renewAt <= now()))
    const names = new Set(due.map(({ from }) => outside.sourceIn(from)))
    await Promise.all(
      [...names].map(async (name) => {
        await keepAllUp(due.filter(({ from }) => outside.sourceIn(from) === name))
      }),
    )
    const next = Math.min(askAt, ...ours().map(({ lease }) => lease?.renewAt ?? askAt))
    await sleep(Math.max(next - now(), SHORTEST_PAUSE_MS), { signal })
  }
}
