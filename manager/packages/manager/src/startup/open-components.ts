import { hostname } from 'node:os'
import type { Clock } from '@leastwise/base'
import { type AnnounceManagerEvent, errorCodeOf, updateSettings } from '@leastwise/contract'
import { connectExternalCa } from '@leastwise/external/ca/node/connect-external-ca.ts'
import { parseClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { createCertificateIssuing } from '../ca/issuing/issuing.ts'
import { createManagerIssuer } from '../ca/issuing/own-issuer.ts'
import type { Refusal } from '../ca/issuing/retry-queue.ts'
import { connectionOf } from '../ca/root/external-ca.ts'
import { checkRootSettingsMatchLog } from '../ca/root/fits-log.ts'
import { certificateValidityOf, toClientIdentity } from '../keys/identity-views.ts'
import { loadLastSeenRecords } from '../nodes/last-seen.ts'
import { createOtherClusters } from '../nodes/other-clusters.ts'
import type { ExternalRootKeyAccess, RootSigner } from '../ports/root-signer.ts'
import { checkIsExpectedCluster } from '../settings/expected-cluster.ts'
import type { ManagerSettings } from '../settings/manager-settings.ts'
import { announceRemovalsAndTaskEnds } from '../state/announce-ends.ts'
import { currentRootCertificate, requireFoundedAuthority } from '../state/founded-cluster.ts'
import { createPresenceTracker, type PresenceTracker } from '../state/nodes/presence-tracker.ts'
import { buildAuditCommand } from '../state/parts/audit-trail.ts'
import type { UnlockedManager } from '../stores/disk/unlock-manager.ts'
import { configureJwtIssuer } from '../tasks/identities/change-task-keys.ts'
import { createManagerClock } from './manager-clock.ts'
import { createChangeAtStart } from './start-changes.ts'

/** Options of {@link openLocalManagerComponents}. */
export interface LocalManagerComponentsOptions extends ExternalRootKeyAccess {
  readonly settings: ManagerSettings
  readonly announce: AnnounceManagerEvent
  /** Called when the log or the disk has failed, so that no more changes can be stored. */
  readonly fail: (error: unknown) => void
  /** The default is the system clock. */
  readonly clock?: Clock
  /** Aborts when the manager stops. */
  readonly signal: AbortSignal
}

/** The components of a manager that need no network. */
export type LocalManagerComponents = Awaited<ReturnType<typeof openLocalManagerComponents>>

/**
 * Opens the store, and validates the settings against the stored state. Then creates the clock and the components that
 * issue certificates.
 */
export async function openLocalManagerComponents(opened: UnlockedManager, options: LocalManagerComponentsOptions) {
  const { settings, externalCa, rootSigner, announce, fail, signal } = options
  const { issueFrom, trustDomain } = settings
  const { engine, keys, nodeId } = opened
  const clusterId = parseClusterId(opened.clusterId)
  checkIsExpectedCluster(settings, clusterId)
  const store = await engine.openStore({
    signal,
    fail,
    onBroken: (error) => {
      announce({ event: 'log-failed', code: errorCodeOf(error) ?? 'INTERNAL' })
    },
  })
  announceRemovalsAndTaskEnds(store, announce)
  let held = { by: keys.identity(), validity: certificateValidityOf(keys.identity()) }
  const certificate = () => {
    const by = keys.identity()
    if (held.by !== by) held = { by, validity: certificateValidityOf(by) }
    return held.validity
  }
  const clock = createManagerClock({
    memberSince: nodeOf(store.state().membership, nodeId)?.admittedAt ?? 0,
    certificate,
    announce,
    ...(options.clock === undefined ? {} : { system: options.clock }),
  })
  const { now, sleep } = clock
  const changeAtStart = createChangeAtStart(engine, options)
  await changeAtStart(async () => {
    // This manager may have run an earlier release before. So it announces which generation (format version) of events
    // it can read now. Replicas share one announcement, which has to hold for the oldest of them.
    const known = store.state().managers.get(nodeId)
    if (known !== undefined && (await engine.replicas?.hasOlderReplica()) !== true)
      await store.commit(() => [{ part: 'managers', command: { type: 'announce', nodeId, address: known.address } }])
    if (trustDomain !== null)
      await store.commit(() => [
        { part: 'spiffe', command: { type: 'set-trust-domain', trustDomain } },
        buildAuditCommand({ kind: 'manager' }, updateSettings.path, now()),
      ])
    if (settings.issuer !== undefined) await configureJwtIssuer({ store, engine, now }, settings.issuer)
  })
  checkRootSettingsMatchLog(requireFoundedAuthority(store.state()), { externalCa, rootSigner, issueFrom })
  const signer: RootSigner | null =
    externalCa === null
      ? rootSigner
      : {
          kind: 'external-ca',
          ca: (root) => connectExternalCa(connectionOf(externalCa), root, () => toClientIdentity(keys.identity())),
        }
  // The root key is checked now, so that a missing key is detected before the first node asks for a certificate.
  if (rootSigner !== null && requireFoundedAuthority(store.state()).roots[0].privateKey === null)
    await rootSigner.signer(currentRootCertificate(store.state()))
  const onPutOff = ({ code, retryable }: Refusal): void => {
    announce({ event: 'signing-delayed', code, retryable })
  }
  const intermediate = issueFrom === 'intermediate' ? createManagerIssuer({ nodeId, store, keys, now, announce }) : null
  const issuing = createCertificateIssuing({ store, now, rootSigner: signer, intermediate, signal, onPutOff })
  const isMember = (id: string): boolean => nodeOf(store.state().membership, id) !== null
  const presence: PresenceTracker = { ...createPresenceTracker(now, isMember), lagMs: engine.polling?.intervalMs ?? 0 }
  presence.named(nodeId, hostname())
  const file = opened.sightingsFile
  const sightings = await loadLastSeenRecords({ nodeId, store, keys, presence, file, now, sleep, announce })

  return {
    nodeId,
    clusterId,
    engine,
    keys,
    store,
    clock,
    now,
    sleep,
    announce,
    issuing,
    intermediate,
    presence,
    sightings,
    lastProofUse: opened.lastProofUse,
    rootSigner: signer,
    isReadOnly: () => (engine.writeFailure?.current() ?? null) !== null,
    changeAtStart,
    otherClusters: createOtherClusters(clusterId, store.state, now),
  }
}
