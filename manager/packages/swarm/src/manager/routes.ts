import type { ConnectRouter, HandlerContext } from '@connectrpc/connect'
import type { Authorizer } from '@leastwise/identity/verifying/authorizer.ts'
import { createAccessInterceptor } from '../access.ts'
import { Dispatcher } from '../gen/docker/swarmkit/v1/dispatcher_pb.ts'
import { CA, NodeCA } from '../gen/docker/swarmkit/v1/identity_pb.ts'
import { LogBroker as LogBrokerService, type SubscriptionMessage } from '../gen/docker/swarmkit/v1/log_broker_pb.ts'
import { Departure } from '../gen/leastwise/v1/departure_pb.ts'
import { Evictions } from '../gen/leastwise/v1/evictions_pb.ts'
import { Logs } from '../gen/leastwise/v1/logs_pb.ts'
import { Metadata } from '../gen/leastwise/v1/metadata_pb.ts'
import { Recovery } from '../gen/leastwise/v1/recovery_pb.ts'
import { IdentityStanding, RuleJoin } from '../gen/leastwise/v1/rule_join_pb.ts'
import { SecretReports } from '../gen/leastwise/v1/secret_reports_pb.ts'
import { ServiceIdentities } from '../gen/leastwise/v1/service_identities_pb.ts'
import { TaskIdentities } from '../gen/leastwise/v1/task_identities_pb.ts'
import type { Clock } from '../ports.ts'
import { MAX_REQUEST_BYTES } from '../wire/limits.ts'
import { caService, nodeCaService } from './ca-services.ts'
import { departureService } from './departure.ts'
import { dispatcherService } from './dispatch.ts'
import { evictionsService } from './evictions.ts'
import type { LogBroker } from './log-broker.ts'
import { logBrokerService, logsService } from './logs.ts'
import { metadataService } from './metadata.ts'
import type { SwarmManager } from './port.ts'
import { recoveryService } from './recovery.ts'
import { ruleJoinService } from './rule-join.ts'
import { secretReportsService } from './secret-reports.ts'
import { ServerStream } from './server-stream.ts'
import { serviceIdentitiesService } from './service-identities.ts'
import type { SessionRegistry } from './sessions.ts'
import { taskIdentitiesService } from './task-identities.ts'

/** The options of {@link createSwarmRoutes}. */
export interface SwarmRoutesOptions {
  readonly clock: Clock
  readonly sessions: SessionRegistry
  /**
   * Called for every call of a caller with a certificate. Throws to refuse. It should at least check the cluster and
   * refuse evicted nodes: `allOf(inCluster(id), member(state))` of `@leastwise/identity`.
   */
  readonly authorize: Authorizer
  /**
   * Authorizes the calls by which a node learns that it must renew its certificate, and the calls that renew the
   * certificate. Usually `allOf(inCluster(id), mayRenew(state))`. Without this option, a node whose role was changed
   * cannot replace its certificate.
   */
  readonly authorizeRenewal?: Authorizer
  /** Reads the output of tasks. Without it, nodes are not asked for output. */
  readonly logs?: LogBroker
}

const NEVER_ENDING_ITERABLE: AsyncIterable<never> = {
  [Symbol.asyncIterator]: () => ({ next: async () => await new Promise(() => undefined) }),
}

// Returns a stream that stays open and sends nothing. A Docker engine would close its whole session if this stream
// ended with an error.
const createIdleStream = (context: HandlerContext): AsyncIterable<SubscriptionMessage> =>
  new ServerStream(context, () => ({ values: NEVER_ENDING_ITERABLE, encode: () => [] }))

/**
 * Creates the routes of Docker Swarm's node protocol for a {@link SwarmManager}, to be mounted into a router.
 *
 * The routes check access for every method, on any server. The server must store the verified caller under {@link
 * callerKey}.
 */
export function createSwarmRoutes(manager: SwarmManager, options: SwarmRoutesOptions): (router: ConnectRouter) => void {
  const { clock, sessions, logs } = options
  return (router) => {
    const handling = {
      interceptors: [createAccessInterceptor(options)],
      readMaxBytes: MAX_REQUEST_BYTES,
      // An unknown field would stay in memory with its request, at a hundred times its size.
      binaryOptions: { readUnknownFields: false },
    }
    router.service(CA, caService(manager), handling)
    router.service(NodeCA, nodeCaService(manager, clock), handling)
    router.service(Dispatcher, dispatcherService(manager, { clock, sessions }), handling)
    if (manager.recovery !== undefined) router.service(Recovery, recoveryService(manager.recovery), handling)
    if (manager.ruleJoin !== undefined) router.service(RuleJoin, ruleJoinService(manager.ruleJoin), handling)
    const standingOf = manager.ruleJoin?.standingOf
    if (standingOf !== undefined)
      router.service(
        IdentityStanding,
        { read: async ({ nodeId, serial, rule }) => await standingOf({ nodeId, serial, rule }) },
        handling,
      )
    if (manager.departure !== undefined) router.service(Departure, departureService(manager.departure), handling)
    if (manager.evictions !== undefined) router.service(Evictions, evictionsService(manager.evictions), handling)
    if (manager.metadata !== undefined) router.service(Metadata, metadataService(manager.metadata), handling)
    if (manager.secretReports !== undefined)
      router.service(SecretReports, secretReportsService(manager, sessions), handling)
    if (manager.taskIdentities !== undefined)
      router.service(TaskIdentities, taskIdentitiesService(manager.taskIdentities, sessions), handling)
    if (manager.serviceIdentities !== undefined)
      router.service(ServiceIdentities, serviceIdentitiesService(manager.serviceIdentities, sessions), handling)
    if (logs !== undefined) router.service(Logs, logsService(logs), handling)
    router.service(
      LogBrokerService,
      logs === undefined
        ? { listenSubscriptions: (_request, context) => createIdleStream(context) }
        : logBrokerService(logs),
      handling,
    )
  }
}
