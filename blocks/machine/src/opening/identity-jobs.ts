// The background jobs of an open identity: the renewals, the confirmation of a new root, and the watch of the evictions.
// An expired certificate must be renewed before the identity opens. Later failures are reported and retried.
//
// The host certificate is a second, optional certificate for the machine's DNS names, for clients such as browsers.

import { errorCodeOf } from '@leastwise/base'
import { createRequestDeadline } from '@leastwise/protocol/credentials.ts'
import type { Block } from '@leastwise/storage/block/open-block.ts'
import { isStoreFull } from '@leastwise/storage/failures/failure-reason.ts'
import { type ConfirmingIdentity, confirmNewRoots } from '../identity/evictions/identity-roots.ts'
import { createIdentityRenewal, type IdentityRenewal } from '../identity/renewal/identity-renewal.ts'
import { createPairRenewal } from '../identity/renewal/pair-renewal.ts'
import type { RenewalParts } from '../identity/renewal/renewal-attempt.ts'
import { saysUnrecorded } from '../identity/renewal/renewal-request.ts'
import type { LiveCredentials } from '../identity/tls/live-credentials.ts'
import type { Core, IdentityParts } from './identity-parts.ts'
import { createReport, tell } from './renewal-listeners.ts'

interface Renewals extends Pick<IdentityRenewal, 'isEvicted' | 'renewer' | 'renewIfDueSoon'> {
  /** Takes over the roots of the newest eviction list, and requests a renewal if the CA's state asks for one. */
  readonly followCa: IdentityRenewal['onEvictionList']
  readonly hostRenewal: ReturnType<typeof createPairRenewal>
}

/**
 * Creates the renewals of the node's certificate and of the host certificate.
 *
 * @param isRunning - Whether the start is over. The application's listeners hear only of the renewals after it.
 */
export function createRenewals(parts: IdentityParts, core: Core, isRunning: () => boolean): Renewals {
  const { file, evictions, listeners } = parts
  const { clock } = parts.block
  const { credentials, tls, send, closed, report } = core
  const { current } = credentials
  const { renewer, onEvictionList, isEvicted, renewIfDueSoon } = createIdentityRenewal({
    credentials,
    file,
    evictions,
    tls,
    clock,
    send,
    turns: core.turns,
    hasCa: parts.ca !== undefined,
    renew: parts.renew,
    connect: parts.connect,
    onOtherNode: parts.onOtherNode,
    report,
    closed,
    onRenewed: () => {
      hostRenewal.renewSoon()
      core.services?.renewSoon()
      if (isRunning()) tell(listeners.onRenewed, current().certificateChain)
    },
    onFailed: (error) => {
      if (!isRunning()) return
      report(error)
      core.rotation?.settle(credentials.nextRoot())
    },
  })
  const reportHost = createReport(listeners, clock, closed, 'host certificate')
  const hostParts = { file, clock, closed, renewNode: renewer.renewNow, report: reportHost }
  const hostRenewal = createPairRenewal({
    subject: 'host certificate',
    listenerName: 'the listener of watchHostCertificate',
    inTurn: null,
    ...hostParts,
  })
  return { renewer, followCa: onEvictionList, isEvicted, renewIfDueSoon, hostRenewal }
}

/**
 * Only reports that the disk or the store is full, so that the start goes on. New roots apply in memory at once, and
 * are stored before a rotation is confirmed.
 */
const tolerateFullStorage =
  (report: (error: unknown) => void) =>
  (error: unknown): void => {
    if (errorCodeOf(error) !== 'DISK_FULL' && !isStoreFull(error)) throw error
    report(error)
  }

/** Applies what has changed while the identity was closed: new roots, an expiry, or a clock that was set back. */
export async function catchUp(
  { current, followRoots }: LiveCredentials,
  { renewer, followCa }: Pick<Renewals, 'followCa' | 'renewer'>,
  { clock, closed, report }: Pick<RenewalParts, 'clock' | 'closed' | 'report'>,
): Promise<void> {
  await followRoots().catch(tolerateFullStorage(report))
  // An expired certificate fails the start unless it is renewed. One that is not valid yet causes only a report.
  if (clock.now() > current().notAfter) await renewer.renewOnce(closed)
  else if (clock.now() < current().notBefore) await renewer.renewOnce(closed).catch(report)
  // This takes over the roots once more, and requests a renewal if the CA's state asks for one.
  await followCa().catch(tolerateFullStorage(report))
}

/**
 * Returns what the identity needs to tell the CA that it uses a new root. The CA waits for that in a rotation. The
 * confirmation is a CSR with a special subject, so `send` is the same function as for a renewal.
 */
const confirmingWith = (
  { credentials, tls, send, turns, services, rotation, report }: Core,
  clock: Block['clock'],
  renewNow: () => Promise<unknown>,
): ConfirmingIdentity => ({
  clock,
  wake: credentials.rootChanged.wake,
  current: credentials.current,
  adoptedRoot: credentials.adoptedRoot,
  // The end of a rotation also ends the old service root, so the confirmation waits for the services.
  hasFormerConnections: () => tls.hasFormerConnections() || services?.lagsBehind() === true,
  countUpdatedServices: () => services?.countUpdated() ?? 0,
  onAttempt: (root) => rotation?.settle(root),
  onFailed: report,
  send: async (csr, stopped) => {
    // The new root must be stored before the CA hears that this machine uses it.
    await credentials.followRoots()
    using deadline = createRequestDeadline(stopped, clock)
    const { signal } = deadline
    try {
      await turns.send(async () => await send(csr, { ...tls.clientOptions(), signal }), signal)
    } catch (error) {
      // The CA has lost this certificate during the rotation. A renewal gets one that the next attempt can show.
      if (saysUnrecorded(error)) void renewNow()
      throw error
    }
  },
})

/** Starts to renew on time, to confirm new roots, and to apply each new eviction list. The jobs end with `closed`. */
export function startJobs(
  { block, evictions }: IdentityParts,
  core: Core,
  { renewer, followCa }: Renewals,
): Promise<void>[] {
  const { closed, report } = core
  const confirming = confirmingWith(core, block.clock, renewer.renewNow)
  return [
    renewer.run(closed),
    confirmNewRoots(confirming, closed),
    evictions.watch(() => void followCa().catch(report), closed),
  ].map(async (job) => await job.catch(report))
}
