import { createJob, errorCodeOf, type Job, type JobName } from '@leastwise/contract'
import { keepManagerCertificateRenewed } from '../ca/issuing/keep-renewed.ts'
import { renewCertificatesOverMaxLifetime } from '../ca/issuing/renew-over-max-lifetime.ts'
import { signRequestsOfOtherManagers } from '../ca/issuing/sign-for-managers.ts'
import { removeExpiredEntries } from '../nodes/eviction/remove-expired.ts'
import { revokeAtExternalCa } from '../nodes/eviction/revoke-outside.ts'
import { forgetPresenceOfRemovedNodes } from '../nodes/forget-presence.ts'
import { removeAbsentNodes } from '../nodes/temporary/remove-absent.ts'
import { watchMembership } from '../nodes/watch-membership.ts'
import type { HealthConditionTracker } from '../ports/condition-tracker.ts'
import type { SecretEraser } from '../ports/eraser.ts'
import { keepRotatingNetworkKeys } from '../secrets/network-keys.ts'
import type { ExternalSources } from '../secrets/sources/external-sources.ts'
import type { ServiceReconciler } from '../services/service-reconciler.ts'
import type { ManagerSettings } from '../settings/manager-settings.ts'
import { maintainTaskKeys } from '../tasks/identities/change-task-keys.ts'
import type { ListenerComponents } from './listen-for-nodes.ts'
import type { LocalManagerComponents } from './open-components.ts'

/** The manager's components that the background jobs use. */
export interface BackgroundJobComponents extends LocalManagerComponents, ListenerComponents {
  readonly settings: ManagerSettings
  readonly eraser: SecretEraser
  readonly conditions: HealthConditionTracker
  readonly sources: ExternalSources
  readonly reconciler: ServiceReconciler
}

interface BackgroundJob {
  readonly name: JobName
  /** Runs until the job's signal aborts. If it rejects earlier, the manager stops. */
  readonly run: (job: Job) => unknown
  /** The manager closes its log only after this job has ended. Set this for each job that uses keys. */
  readonly isAwaited?: true
}

function listBackgroundJobs(parts: BackgroundJobComponents): readonly BackgroundJob[] {
  const { nodeId, store, engine, keys, identity, issuing, rootSigner, presence, manager, logs } = parts
  const { settings, renewal, recheck, standing, clock, now, sleep, announce } = parts
  const isVisitor = settings.replicas?.isVisitor === true
  const sharePresence: BackgroundJob['run'] = (job) =>
    engine.sharePresence({ store, presence, announce, manager, logs, isVisitor }, job)
  if (isVisitor) return [{ name: 'presence', run: sharePresence, isAwaited: true }]
  const [hasUrl, isAsked] = [settings.url !== undefined, settings.networkKeys === true]
  const [renewSelf, wake, { beginGrace }] = [renewal.request, renewal.wake, standing]
  return [
    { name: 'presence', run: sharePresence },
    { name: 'services', run: (job) => parts.reconciler.start(job) },
    { name: 'root-rotation', isAwaited: true, run: ({ signal }) => parts.rotation.run(signal) },
    { name: 'last-seen', isAwaited: true, run: ({ signal }) => parts.sightings.run(signal) },
    {
      name: 'lifetime',
      isAwaited: true,
      run: ({ signal }) =>
        renewCertificatesOverMaxLifetime({ nodeId, store, presence, renewSelf, now, announce }, signal),
    },
    {
      name: 'certificate-renewal',
      isAwaited: true,
      run: ({ signal }) =>
        keepManagerCertificateRenewed({ nodeId, store, keys, identity, announce, clock, wake }, signal),
    },
    { name: 'intermediate', isAwaited: true, run: ({ signal }) => parts.intermediate?.run(signal) },
    {
      name: 'manager-signing',
      isAwaited: true,
      run: ({ signal }) => signRequestsOfOtherManagers({ store, rootSigner, issuing, now, announce }, signal),
    },
    { name: 'log', run: (job) => engine.background({ store, issuing, announce, now }, job) },
    { name: 'membership', run: ({ signal }) => watchMembership({ store, nodeId, signal, recheck, beginGrace }) },
    { name: 'presence-cleanup', run: ({ signal }) => forgetPresenceOfRemovedNodes({ store, presence, signal }) },
    { name: 'signing-retries', run: ({ signal }) => issuing.run(signal) },
    { name: 'expired-entries', run: ({ signal }) => removeExpiredEntries({ ...clock, store, announce }, signal) },
    { name: 'absent-nodes', run: (job) => removeAbsentNodes({ store, presence, clock, hasUrl, engine }, job) },
    { name: 'log-lag', run: ({ signal }) => parts.logLag.run(signal) },
    { name: 'pauses', run: ({ signal }) => parts.starts.run(signal) },
    { name: 'eviction-list', run: ({ signal }) => parts.pushing.run(signal) },
    { name: 'erasure', run: ({ signal }) => parts.eraser.run(signal) },
    { name: 'conditions', run: ({ signal }) => parts.conditions.run(signal) },
    { name: 'network-keys', run: (job) => keepRotatingNetworkKeys({ store, now, sleep, isAsked }, job) },
    { name: 'task-keys', run: (job) => maintainTaskKeys({ store, engine, now, sleep, announce }, job) },
    {
      name: 'external-revocation',
      run: ({ signal }) => revokeAtExternalCa({ store, rootSigner, sleep, announce }, signal),
    },
    { name: 'secret-sources', run: () => parts.sources.follow() },
  ]
}

/** With these codes a job reports that an operator has removed or demoted this manager. The job has not failed. */
const RETIREMENT_CODES: ReadonlySet<string> = new Set(['MEMBER_UNKNOWN', 'NODE_DEMOTED', 'NODE_EVICTED'])

/**
 * Starts the background jobs of a manager. Each job runs until `signal` aborts. A job that rejects earlier is reported
 * with its name, and stops the manager through `fail`.
 *
 * @returns a promise that resolves when the jobs that use keys have ended. The manager closes its log only then.
 */
export async function runBackgroundJobs(
  parts: BackgroundJobComponents,
  signal: AbortSignal,
  fail: (error: unknown) => void,
): Promise<void> {
  const awaited = listBackgroundJobs(parts).flatMap(({ name, run, isAwaited }) => {
    const job = createJob(name, parts, signal)
    const running = Promise.resolve(run(job)).catch((error: unknown) => {
      if (!RETIREMENT_CODES.has(errorCodeOf(error) ?? '')) job.failed(error)
      if (!signal.aborted) fail(error)
    })
    return isAwaited === true ? [running] : []
  })
  await Promise.all(awaited)
}
