import { keepRenewed } from '../ca/issuing/keep-renewed.ts'
import { keepLivesShort } from '../ca/issuing/shortening.ts'
import { signForManagers } from '../ca/issuing/sign-for-managers.ts'
import { forgetEnded } from '../nodes/eviction/forgetting.ts'
import { revokeOutside } from '../nodes/eviction/revoke-outside.ts'
import { forgetPresence } from '../nodes/forget-presence.ts'
import { removeAbsent } from '../nodes/temporary/remove-absent.ts'
import { watchMembership } from '../nodes/watch-membership.ts'
import type { ConditionBoard } from '../ports/condition-board.ts'
import type { Eraser } from '../ports/eraser.ts'
import { keepChangingKeys } from '../secrets/change-keys.ts'
import type { Outside } from '../secrets/sources/outside.ts'
import { announceAgain } from './announce-again.ts'
import type { Listening } from './listen-for-nodes.ts'
import type { ManagerSettings } from './manager-settings.ts'
import type { OpenParts } from './open-parts.ts'

/** The parts that the background jobs use. */
export interface JobParts extends OpenParts, Listening {
  readonly settings: ManagerSettings
  readonly eraser: Eraser
  readonly conditions: ConditionBoard
  readonly outside: Outside
}

/**
 * Starts the background jobs of a manager. Each job runs until `signal` fires. A job that fails earlier stops the
 * manager through `fail`.
 *
 * @returns a promise that resolves when the jobs that use keys have ended. The manager closes its log only then.
 */
export function runBackgroundJobs(parts: JobParts, signal: AbortSignal, fail: (error: unknown) => void): Promise<void> {
  const { nodeId, address, store, engine, keys, identity, issuing, rootSigner, presence, manager } = parts
  const { settings, renewal, recheck, standing, clock, now, sleep, announce } = parts
  const supervise = async (jobs: readonly Promise<unknown>[]): Promise<void> => {
    const onError = (error: unknown): void => {
      if (!signal.aborted) fail(error)
    }
    await Promise.all(jobs.map(async (job) => await job.catch(onError)))
  }
  const sharing = engine.sharePresence({ store, presence, announce, manager, logs: parts.logs }, { signal })
  if (settings.replicas?.isVisitor === true) return supervise([sharing])
  const usingKeys = supervise([
    parts.rotation.run(signal),
    parts.sightings.run(signal),
    keepLivesShort({ nodeId, store, presence, renewSelf: renewal.request, now, announce }, signal),
    keepRenewed({ nodeId, keys, identity, announce, clock, wake: renewal.wake }, signal),
    parts.own?.run(signal) ?? Promise.resolve(),
    signForManagers({ store, rootSigner, issuing, now, announce }, signal),
  ])
  void supervise([
    engine.background({ store, issuing, announce, now }, { signal }),
    watchMembership({ store, nodeId, signal, recheck, beginGrace: standing.beginGrace }),
    forgetPresence({ store, presence, signal }),
    issuing.run(signal),
    sharing,
    forgetEnded({ ...clock, store, announce }, signal),
    removeAbsent({ store, presence, clock, announce }, signal),
    parts.pushing.run(signal),
    parts.eraser.run(signal),
    parts.conditions.run(signal),
    keepChangingKeys({ store, now, sleep, announce, isAsked: settings.networkKeys === true }, signal),
    announceAgain(store, { type: 'announce', nodeId, address }, signal),
    revokeOutside({ store, rootSigner, sleep, announce }, signal),
    parts.outside.follow(),
  ])
  return usingKeys
}
