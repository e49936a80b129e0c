import { setMaxListeners } from 'node:events'
import { resolve } from 'node:path'
import { ClusterError, type EventStream, formatAddress, type ManagerAnnouncement } from '@leastwise/contract'
import type { OperatorTrust } from '@leastwise/mtls/tls/servers/operator-of.ts'
import { createOperations } from '../operations/all-operations.ts'
import type { FindResponder } from '../operations/calls/dispatch.ts'
import { createCallRecorder } from '../operations/calls/record-calls.ts'
import { createHealthConditionTracker } from '../operations/health/condition-tracker.ts'
import { createLogHealth } from '../operations/health/log-health.ts'
import type { SharedContext } from '../operations/operation-context.ts'
import { createEraser } from '../secrets/eraser.ts'
import { createExternalSources } from '../secrets/sources/external-sources.ts'
import { listenOnAddress } from '../server/listen.ts'
import { createHttpAttachMethod, createUrlTunnelServer } from '../server/manager-url.ts'
import type { NodeListener } from '../server/node-listener.ts'
import { createJobLogin } from '../server/operators/job-login.ts'
import { createOperatorEndpoint, type OperatorEndpoint } from '../server/operators/serve-operators.ts'
import { createServiceReconciler } from '../services/service-reconciler.ts'
import { announceChanges } from '../state/audit/announce-changes.ts'
import type { UnlockedManager } from '../stores/disk/unlock-manager.ts'
import { createClusterTaskOutputReader } from '../tasks/cluster-output.ts'
import { createHandlerRegistrationWaiter } from '../tasks/wait-for-functions.ts'
import { runBackgroundJobs } from './background-jobs.ts'
import { type ListenForNodesOptions, listenForNodes } from './listen-for-nodes.ts'
import { type LocalManagerComponentsOptions, openLocalManagerComponents } from './open-components.ts'
import type { ServingManager } from './serving.ts'

/** Options of {@link serveCluster}. */
export interface ServeOptions
  extends Omit<ListenForNodesOptions & LocalManagerComponentsOptions, 'announce' | 'isCutOff' | 'signal' | 'tunnels'> {
  readonly events: EventStream<ManagerAnnouncement>
  /** Routes the requests of remote operators. By default the requests go to the manager's operations. */
  readonly find?: FindResponder
}

const observeConnections = (swarm: NodeListener): Pick<SharedContext, 'connectionUse' | 'connectionsOf'> => ({
  connectionUse: swarm.use,
  connectionsOf: (of) => swarm.sessions().filter(({ peer }) => peer?.nodeId === of).length,
})

/** Opens the cluster's state, and serves nodes and operators until the manager is closed. */
export async function serveCluster(opened: UnlockedManager, options: ServeOptions): Promise<ServingManager> {
  const { settings, externalCa, events, fail } = options
  const { announce } = events
  const trustPublic = settings.trustPublic === undefined ? undefined : resolve(settings.trustPublic)
  const stop = new AbortController()
  const { signal } = stop
  // Each background job of the manager listens to this signal.
  setMaxListeners(0, signal)
  const tunnels = await createUrlTunnelServer(settings)
  const parts = await openLocalManagerComponents(opened, { ...options, announce, signal })
  const { nodeId, clusterId, engine, keys, store, presence, clock, now, sleep, isReadOnly } = parts
  const logHealth = createLogHealth(parts)
  const listening = await listenForNodes(parts, { ...options, tunnels, signal, isCutOff: logHealth.isCutOff })
  const { address, swarm, tls, services, identity, recheck } = listening
  if (settings.replicas?.isVisitor !== true) {
    const keepsGeneration = engine.replicas !== undefined
    await parts.changeAtStart(async () => {
      await store.commit(() => [{ part: 'managers', command: { type: 'announce', nodeId, address, keepsGeneration } }])
      if (!(await identity.settle(keys.locked()).catch(() => false))) listening.renewal.request()
    })
  }

  const sources = createExternalSources(settings.sources, { store, now, sleep, announce }, signal)
  const eraser = createEraser({ store, engine, now, sleep, announce })
  const reconciler = createServiceReconciler({ store, presence, clock, sources })
  const conditions = createHealthConditionTracker({
    nodeId,
    store,
    engine,
    presence,
    sources,
    reconciler,
    joinRefusals: listening.joinRefusals,
    logHealth,
    trustPublic,
    now,
    sleep,
    announce,
  })
  const jobs = runBackgroundJobs(
    { ...parts, ...listening, settings, sources, eraser, conditions, reconciler },
    signal,
    fail,
  )
  await engine.replicas?.introduced

  const context = {
    ...parts,
    address,
    trustPublic,
    externalCa,
    identity,
    recheck,
    events,
    eraser,
    conditions,
    sources,
    reconciler,
    waitForFunctions: createHandlerRegistrationWaiter(store, presence, { now, sleep }),
    recordCall: createCallRecorder(store, clock, announce),
    believeClock: clock.believe,
    logs:
      engine.replicas?.outputThrough(listening.logs, presence) ??
      createClusterTaskOutputReader({ nodeId, here: listening.logs, presence, store, identity: keys.identity }),
    ...observeConnections(swarm),
  }
  const operations = createOperations(context, signal)
  const login = createJobLogin({ ...context, joinRefusals: listening.joinRefusals })
  const endpoints: OperatorEndpoint[] = []
  const operatorServer = (): OperatorEndpoint['server'] => {
    const trust = (): OperatorTrust => ({ roots: listening.trustedRoots(), clusterId, now: now() })
    const endpoint = createOperatorEndpoint(options.find ?? operations.find, { tls, trust, store, announce, login })
    endpoints.push(endpoint)
    return endpoint.server
  }
  tunnels?.serve('operators', operatorServer())
  // The changes of the start get no event, because scripts expect `ready` as the first one.
  announceChanges(store, announce)
  return {
    clusterId,
    nodeId,
    address,
    isReadOnly,
    operations,
    recordCall: context.recordCall,
    store,
    clock,
    services: services.tls,
    accept: swarm.accept,
    peerOfChain: services.peerOfChain,
    http: { ...services.http, url: settings.url ?? null, attach: createHttpAttachMethod(tunnels, signal) },
    events,
    serveOperators: async (at) => {
      const { port } = await listenOnAddress(operatorServer(), at)
      return formatAddress({ host: at.host, port })
    },
    close: async () => {
      for (const endpoint of endpoints) endpoint.close()
      services.end(new ClusterError('MANAGER_NOT_RUNNING', 'the manager was closed; open it again'))
      stop.abort(new ClusterError('INTERNAL', 'stopping'))
      await jobs
      await Promise.all([swarm.close({ graceMs: 500 }), tunnels?.close({ graceMs: 500 })])
      await eraser.close()
      await engine.close()
    },
  }
}
