import { setMaxListeners } from 'node:events'
import { hostname } from 'node:os'
import type { TLSSocket } from 'node:tls'
import { type Clock, createTrigger, nodeOf, type PeerIdentity, parseClusterId } from '@leastwise/identity'
import { hotTls, type OperatorTrust, systemRandom } from '@leastwise/identity/node'
import { createLogBroker, createSessionRegistry, createSwarmRoutes, type SwarmManager } from '@leastwise/swarm'
import type { ManagerAnnouncement } from '../../contract/events.ts'
import { ClusterError, codeOf } from '../../errors.ts'
import type { EventStream } from '../../events/event-stream.ts'
import { createIssuing } from '../ca/issuing/issuing.ts'
import { keepRenewed } from '../ca/issuing/keep-renewed.ts'
import { createOwnIdentity } from '../ca/issuing/own-identity.ts'
import { createOwnIssuer } from '../ca/issuing/own-issuer.ts'
import { pinnedKey } from '../ca/issuing/pinned-key.ts'
import { renewOwn } from '../ca/issuing/renew-own.ts'
import type { Refusal } from '../ca/issuing/retry-queue.ts'
import { keepLivesShort } from '../ca/issuing/shortening.ts'
import { signForManagers } from '../ca/issuing/sign-for-managers.ts'
import { formerRootsDrain } from '../ca/root/exposed-root.ts'
import { caBehind } from '../ca/root/external-ca.ts'
import { checkFitsLog } from '../ca/root/fits-log.ts'
import { createRotationDriver } from '../ca/root/rotation-driver.ts'
import { clientIdentityOf, isWorkload, tlsOf, validityOf } from '../keys/identity-views.ts'
import type { ManagerIdentity } from '../keys/manager-keys.ts'
import { forgetEnded } from '../nodes/eviction/forgetting.ts'
import { createPushing } from '../nodes/eviction/pushing.ts'
import { revokeOutside } from '../nodes/eviction/revoke-outside.ts'
import { forgetPresence } from '../nodes/forget-presence.ts'
import { createIdentifying } from '../nodes/identify.ts'
import { noteUse } from '../nodes/note-use.ts'
import { createStanding } from '../nodes/standing.ts'
import { createTrustedRoots } from '../nodes/trusted-roots.ts'
import { watchMembership } from '../nodes/watch-membership.ts'
import { operationsOf } from '../operations/find-operation.ts'
import { createConditionBoard } from '../operations/health/condition-board.ts'
import type { KeyOutside, RootSigner } from '../ports/root-signer.ts'
import { keepChangingKeys } from '../secrets/change-keys.ts'
import { createEraser } from '../secrets/eraser.ts'
import { createOutside } from '../secrets/sources/outside.ts'
import { advertisedAt } from '../server/advertised.ts'
import { judging } from '../server/asking.ts'
import type { ConnectionLimits } from '../server/connection-limits.ts'
import { createManagerTls } from '../server/manager-tls.ts'
import { type OpenNodeDoor, openNodeDoor } from '../server/node-listener.ts'
import { type OperatorEndpoint, serveOperators } from '../server/serve-operators.ts'
import { createSwarmManager } from '../server/swarm-manager.ts'
import { foundedCluster, rootOf } from '../state/founded-cluster.ts'
import { createPresenceBoard } from '../state/presence-board.ts'
import { logsAnywhere } from '../tasks/logs-anywhere.ts'
import { announceAgain } from './announce-again.ts'
import { managerClock } from './manager-clock.ts'
import type { ManagerSettings } from './manager-settings.ts'
import type { Serving } from './serving.ts'
import type { Opened } from './unlocking.ts'

export interface ServeOptions
  extends KeyOutside,
    Pick<ManagerSettings, 'advertise' | 'issueFrom' | 'listen' | 'networkKeys' | 'sources' | 'trustDomain'>,
    Pick<SwarmManager, 'metadata'> {
  readonly events: EventStream<ManagerAnnouncement>
  /** Called when the log or the disk has failed, so that no more changes can be stored. */
  readonly fail: (error: unknown) => void
  /** The default is the system clock. */
  readonly clock?: Clock
  readonly limits?: ConnectionLimits
  /** Opens the listener for nodes. The default listens on the network. */
  readonly openDoor?: OpenNodeDoor
}

/** Opens the state and serves nodes and operator until closed. */
export async function serveCluster(
  opened: Opened,
  {
    listen: where,
    advertise,
    externalCa,
    rootSigner,
    issueFrom,
    trustDomain,
    networkKeys,
    sources,
    events,
    fail,
    ...ports
  }: ServeOptions,
): Promise<Serving> {
  const { announce } = events
  const { engine, keys, nodeId } = opened
  const clusterId = parseClusterId(opened.clusterId)
  const stop = new AbortController()
  // Each background job of the manager listens to this signal.
  setMaxListeners(0, stop.signal)
  let isReadOnly = false
  const store = await engine.openStore({
    signal: stop.signal,
    fail,
    onBroken: (error) => {
      isReadOnly = true
      announce({ event: 'log-failed', code: codeOf(error) ?? 'INTERNAL' })
    },
  })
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
    ...(ports.clock === undefined ? {} : { system: ports.clock }),
  })
  const { now } = clock
  // This manager may have run release 0.1 before, so it announces its event generation.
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
  const issuing = createIssuing({ store, now, outside, own, signal: stop.signal, onPutOff })
  const presence = createPresenceBoard(now)
  presence.named(nodeId, hostname())

  const tls = hotTls(tlsOf(keys.identity()))
  const trustedRoots = createTrustedRoots(store)
  const identifying = createIdentifying({ state: store.state, clusterId, trustedRoots, now })
  const standing = createStanding(clusterId, () => store.state().membership, identifying.issuerCounts)
  const identify = (socket: TLSSocket): PeerIdentity | null => {
    const peer = identifying.identify(socket)
    // The certificate of a rejected peer says nothing about the node that it names.
    if (peer !== null && standing.arrived(peer)) {
      rotation.saw(socket)
      noteUse(store, peer)
    }
    return peer
  }

  // The address is known only after listening has begun, and nodes must never get an empty list.
  let address = advertisedAt(advertise ?? where, where.port)
  const manager = createSwarmManager({
    store,
    issuing,
    presence,
    now,
    announce,
    managers: () => {
      const others = [...store.state().managers].filter(([other]) => other !== nodeId)
      return [
        { nodeId, address: address.here, weight: 1 },
        ...others.map(([other, { address: at }]) => ({ nodeId: other, address: at, weight: 1 })),
      ]
    },
  })
  const assignmentsFailed = (failed: string, code: string): void => {
    announce({ event: 'assignments-failed', nodeId: failed, code })
  }
  const sessions = createSessionRegistry({ random: systemRandom })
  const logs = createLogBroker({ clock, random: systemRandom })
  const pushing = createPushing({ clusterId, store, identity: keys.identity, clock })
  const renewal = createTrigger()
  // The certificate from the founding has no SPIFFE ID, so the manager needs a new one.
  if (store.state().spiffe !== null && !isWorkload(keys.identity())) renewal.request()
  const adopt = (identity: ManagerIdentity): void => {
    tls.update(tlsOf(identity))
    services.adopt(identity)
    pushing.adopted()
  }
  const identity = createOwnIdentity({
    ...{ nodeId, store, keys, adopt, now },
    next: async (key) => {
      const kept = key === 'new' ? null : pinnedKey(keys)
      return await renewOwn({
        ...{ nodeId, store, issueNow: issuing.issueNow, signal: stop.signal },
        ...(kept === null ? {} : { kept }),
        trustBundle: keys.identity().trustBundle,
      })
    },
  })
  // The driver must exist before the first connection, since it is told of each connection.
  const rotation = createRotationDriver({
    ...{ nodeId, clusterId, store, keys, presence, now, identity, engine, rootSigner: outside, announce },
    load: issuing.load,
    recheck: () => recheck(),
  })
  const services = createManagerTls(keys.identity(), {
    ...{ identifying, standing, announce },
    members: () => store.state().membership,
    roots: { present: trustedRoots, formerRootsDrain: () => formerRootsDrain(foundedCluster(store.state())) },
  })
  const recheck = (): number => swarm.recheck().length + services.recheck()
  const metadata = ports.metadata === undefined ? {} : { metadata: ports.metadata }
  const swarm = await (ports.openDoor ?? openNodeDoor)(where, {
    tls,
    routes: createSwarmRoutes(
      { ...manager, evictions: pushing, assignmentsFailed, ...metadata },
      { clock, sessions, logs, ...standing },
    ),
    identify,
    ...(ports.limits === undefined ? {} : { limits: ports.limits }),
    authorize: standing.authorizeConnection,
    onRefused: ({ address: from, nodeId: of, error }) => {
      const whose = of === undefined ? {} : { nodeId: of }
      announce({ event: 'connection-refused', from, ...whose, code: codeOf(error) ?? 'INTERNAL' })
    },
  })
  address = advertisedAt(advertise ?? where, swarm.port)
  const told = { type: 'announce', nodeId, address: address.elsewhere } as const
  await store.commit(() => [{ part: 'managers', command: told }])

  if (!(await identity.settle(keys.locked()).catch(() => false))) renewal.request()
  const rotating = rotation.run(stop.signal)
  const shortening = keepLivesShort({ nodeId, store, presence, renewSelf: renewal.request, now, announce }, stop.signal)
  const renewing = keepRenewed(
    { ...{ nodeId, keys, identity, announce, clock }, wake: renewal.wake },
    stop.signal,
  ).catch((error: unknown) => {
    if (!stop.signal.aborted) fail(error)
  })

  const sourced = createOutside(sources, { store, now, sleep: clock.sleep, announce }, stop.signal)
  const { sleep } = clock
  const eraser = createEraser({ store, engine, now, sleep, announce })
  const conditions = createConditionBoard({ nodeId, store, engine, presence, outside: sourced, now, sleep, announce })
  const issuer = own?.run(stop.signal) ?? Promise.resolve()
  const helping = signForManagers({ store, rootSigner: outside, issuing, now, announce }, stop.signal)
  for (const work of [
    engine.background({ store, issuing, announce, now }, { signal: stop.signal }),
    watchMembership({ store, nodeId, signal: stop.signal, recheck, beginGrace: standing.beginGrace }),
    forgetPresence({ store, presence, signal: stop.signal }),
    issuing.run(stop.signal),
    engine.sharePresence({ store, presence, announce, manager }, { signal: stop.signal }),
    issuer,
    helping,
    forgetEnded({ store, now, sleep: clock.sleep, announce }, stop.signal),
    pushing.run(stop.signal),
    eraser.run(stop.signal),
    conditions.run(stop.signal),
    keepChangingKeys({ store, now, sleep: clock.sleep, announce, isAsked: networkKeys }, stop.signal),
    announceAgain(store, told, stop.signal),
    revokeOutside({ store, rootSigner: outside, sleep: clock.sleep, announce }, stop.signal),
    sourced.follow(),
  ])
    work.catch((error: unknown) => {
      if (!stop.signal.aborted) fail(error)
    })

  const context = {
    ...{ nodeId, issuing, externalCa, rootSigner: outside, own, engine },
    ...{ keys, presence, now, identity, recheck, events, eraser, conditions, sleep },
    store: judging(store),
    believeClock: clock.believe,
    isReadOnly: () => isReadOnly,
    outside: sourced,
    logs: logsAnywhere({ nodeId, here: logs, presence, store, identity: keys.identity }),
    connectionsOf: (of: string) => swarm.sessions().filter(({ peer }) => peer?.nodeId === of).length,
  }
  const operations = operationsOf(context, stop.signal)
  let endpoint: OperatorEndpoint | null = null
  return {
    ...{ clusterId, nodeId },
    address: address.elsewhere,
    isReadOnly: () => isReadOnly,
    conditions: conditions.list,
    operations,
    store,
    clock,
    services: services.tls,
    events,
    serveOperators: async (at, offered) => {
      const trust = (): OperatorTrust => ({ roots: trustedRoots(), clusterId, now: now() })
      endpoint = await serveOperators(at, offered, { tls, trust, store, announce })
      return endpoint.address
    },
    close: async () => {
      endpoint?.close()
      services.end(new ClusterError('MANAGER_NOT_RUNNING', 'the manager was closed; open it again'))
      stop.abort(new ClusterError('INTERNAL', 'stopping'))
      await renewing
      await rotating
      await issuer
      await helping
      await shortening
      await swarm.close({ graceMs: 500 })
      await eraser.close()
      await engine.close()
    },
  }
}
