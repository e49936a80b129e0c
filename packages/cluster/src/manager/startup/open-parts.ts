import { hostname } from 'node:os'
import { type Clock, nodeOf, parseClusterId } from '@leastwise/identity'
import type { Announce } from '../../contract/events.ts'
import { codeOf } from '../../errors.ts'
import { createIssuing } from '../ca/issuing/issuing.ts'
import { createOwnIssuer } from '../ca/issuing/own-issuer.ts'
import type { Refusal } from '../ca/issuing/retry-queue.ts'
import { caBehind } from '../ca/root/external-ca.ts'
import { checkFitsLog } from '../ca/root/fits-log.ts'
import { clientIdentityOf, validityOf } from '../keys/identity-views.ts'
import { loadSightings } from '../nodes/keep-sightings.ts'
import type { KeyOutside, RootSigner } from '../ports/root-signer.ts'
import { announceEnds } from '../state/announce-ends.ts'
import { foundedCluster, rootOf } from '../state/founded-cluster.ts'
import { createPresenceBoard } from '../state/presence-board.ts'
import { managerClock } from './manager-clock.ts'
import type { ManagerSettings } from './manager-settings.ts'
import type { Opened } from './unlocking.ts'

/** Options of {@link openParts}. */
export interface PartsOptions extends KeyOutside {
  readonly settings: ManagerSettings
  readonly announce: Announce
  /** Called when the log or the disk has failed, so that no more changes can be stored. */
  readonly fail: (error: unknown) => void
  /** The default is the system clock. */
  readonly clock?: Clock
  /** Aborts when the manager stops. */
  readonly signal: AbortSignal
}

/** The parts of a manager that need no network. */
export type OpenParts = Awaited<ReturnType<typeof openParts>>

/** Opens the store, validates the settings against it, and creates the clock and the parts that issue certificates. */
export async function openParts(opened: Opened, options: PartsOptions) {
  const { settings, externalCa, rootSigner, announce, fail, signal } = options
  const { issueFrom, trustDomain } = settings
  const { engine, keys, nodeId } = opened
  const clusterId = parseClusterId(opened.clusterId)
  let isReadOnly = false
  const store = await engine.openStore({
    signal,
    fail,
    onBroken: (error) => {
      isReadOnly = true
      announce({ event: 'log-failed', code: codeOf(error) ?? 'INTERNAL' })
    },
  })
  announceEnds(store, announce)
  let held = { by: keys.identity(), validity: validityOf(keys.identity()) }
  const certificate = () => {
    const by = keys.identity()
    if (held.by !== by) held = { by, validity: validityOf(by) }
    return held.validity
  }
  const clock = managerClock({
    memberSince: nodeOf(store.state().membership, nodeId)?.admittedAt ?? 0,
    certificate,
    announce,
    ...(options.clock === undefined ? {} : { system: options.clock }),
  })
  const { now, sleep } = clock
  // This manager may have run release 0.1 before. So it announces which generation (format version) of events it can
  // read now.
  const known = store.state().managers.get(nodeId)
  if (known !== undefined)
    await store.commit(() => [{ part: 'managers', command: { type: 'announce', nodeId, address: known.address } }])
  if (trustDomain !== null)
    await store.commit(() => [{ part: 'spiffe', command: { type: 'set-trust-domain', trustDomain } }])
  checkFitsLog(foundedCluster(store.state()), { externalCa, rootSigner, issueFrom })
  const outside: RootSigner | null =
    externalCa === null
      ? rootSigner
      : { kind: 'external-ca', ca: caBehind(externalCa, () => clientIdentityOf(keys.identity())) }
  // Checks now that the root key is available, not when the first node asks.
  if (rootSigner !== null && foundedCluster(store.state()).roots[0].privateKey === null)
    await rootSigner.signer(rootOf(store.state()))
  const onPutOff = ({ code, retryable }: Refusal): void => {
    announce({ event: 'signing-delayed', code, retryable })
  }
  const own = issueFrom === 'intermediate' ? createOwnIssuer({ nodeId, store, keys, now, announce }) : null
  const issuing = createIssuing({ store, now, outside, own, signal, onPutOff })
  const presence = createPresenceBoard(now, (id) => nodeOf(store.state().membership, id) !== null)
  presence.named(nodeId, hostname())
  const file = opened.sightingsFile
  const sightings = await loadSightings({ nodeId, store, keys, presence, file, now, sleep, announce })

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
    own,
    presence,
    sightings,
    rootSigner: outside,
    isReadOnly: () => isReadOnly,
  }
}
