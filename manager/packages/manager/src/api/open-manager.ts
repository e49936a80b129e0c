import {
  ClusterError,
  createSharedAbortController,
  type EventStream,
  errorCodeOf,
  type ManagerAnnouncement,
  type OperatorRights,
} from '@leastwise/contract'
import { trustBundleOf } from '@leastwise/membership/rotation/bundles.ts'
import { createManagerMethods, type ManagerCalls } from '@leastwise/operator'
import type { ServiceTls } from '@leastwise/peer'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { ManagerHttp } from '../server/manager-http.ts'
import { type ManagerOptions, validateManagerOptions } from '../settings/manager-options.ts'
import { resolveManagerOptions } from '../settings/manager-settings.ts'
import type { ServingManager } from '../startup/serving.ts'
import { type RunningManager, startManager } from '../startup/start-manager.ts'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import type { AnyDecider, Deciders } from '../state/own/any-decider.ts'
import { type AcceptMethods, createAcceptMethods } from './accept-methods.ts'
import { createOidcHandler, type OidcHandler } from './oidc-handler.ts'
import { createAppStateMethods, type DecidersByName, validateDeciders } from './state-calls.ts'
import { callerOfUser, readEventsAs } from './user-caller.ts'

type StateOf<Decider extends Deciders[string]> = ReturnType<Decider['evolve']>
type CommandOf<Decider extends Deciders[string]> = Parameters<Decider['decide']>[1]

/** A manager in this process. */
// oxlint-disable-next-line typescript/no-generated-empty-object-type -- a default with a state name would exclude managers without that state
export interface Manager<States extends Deciders = Readonly<Record<never, AnyDecider>>>
  extends ManagerCalls,
    AcceptMethods,
    AsyncDisposable {
  readonly id: string
  readonly clusterId: string
  /** The address at which nodes reach this manager: `HOST:PORT`, or else its URL. It is empty if it has neither. */
  readonly address: string
  /** The cluster's root certificates in PEM, for clients that have no identity in the cluster. */
  readonly trustBundle: string
  /** Mutual TLS for services between the nodes of the cluster. */
  readonly tls: ServiceTls
  /** Lets nodes reach the manager through the application's own HTTP server. This requires the option `url`. */
  readonly http: ManagerHttp
  /**
   * The methods for the keys that sign the identities of tasks. `handler` serves OIDC discovery at the URL in the
   * option `issuer`. The handler passes requests for other paths to its `next` callback, or leaves them to the server's
   * other listeners. If there is no `next` and no other listener, the handler answers 404.
   */
  readonly oidc: ManagerCalls['oidc'] & { readonly handler: OidcHandler }
  /**
   * Returns the manager's calls for one user of your program. The audit trail has the user's name. With a limit
   * such as `zone`, the user has the rights of such an operator, and other calls fail with `NOT_ALLOWED`. Your program has
   * to authenticate the user. The call stores nothing, so you can make it for each request.
   *
   * @example
   * ```ts
   * const team = manager.as({ name: 'api-team', zone: 'api' })
   * const { zones } = await team.secrets.create({ name: 'api-key', value: 'birch' })
   * assert.deepEqual(zones, ['api'])
   * await assert.rejects(team.tokens.create({ role: 'manager' }), { code: 'NOT_ALLOWED' })
   * ```
   */
  readonly as: (user: OperatorRights & { readonly name: string }) => ManagerCalls & Pick<Manager, 'events'>
  /** Yields events for operators: first the recent events, and then each new event until the manager is closed. */
  readonly events: EventStream<ManagerAnnouncement>['read']
  /**
   * Returns the state of one of your deciders (state machines). The state includes the log entries that this manager
   * has read so far. Treat the result as read-only: a change to the result is never stored.
   *
   * @throws ClusterError `STATE_TOO_NEW` if a higher version of the decider has written the state, `STATE_UNREADABLE`
   * if `evolve` fails on a stored event.
   */
  readonly state: <Name extends keyof States & string>(name: Name) => StateOf<States[Name]>
  /**
   * Passes a command to one of your deciders (state machines). Resolves with the new state when the command's events
   * are durable. If `decide` or `evolve` throws, the call rejects with the same error, and nothing has changed.
   */
  readonly commit: <Name extends keyof States & string>(
    name: Name,
    command: CommandOf<States[Name]>,
  ) => Promise<StateOf<States[Name]>>
  /**
   * Resolves when `state` and all `list` methods show every change that any manager had acknowledged before the call.
   * Rejects if the log cannot be reached.
   */
  readonly sync: () => Promise<void>
  /**
   * Resolves when the manager was closed. Rejects with the error if the manager stopped by itself, for example after it
   * was removed or demoted.
   */
  readonly closed: Promise<void>
  readonly close: () => Promise<void>
}

/**
 * Converts a wrong-key error of the key file to `KEYS_WRONG`, so that managers and journals report a wrong unlock key
 * in the same way.
 */
export function translateWrongKeyError(error: unknown): unknown {
  return errorCodeOf(error) === 'KEY_FILE_WRONG_KEY'
    ? new RaftLogError('KEYS_WRONG', 'this is not the unlock key of the manager; give the one that was set last', {
        cause: error,
      })
    : error
}

/** See `openManager` in `opening.ts`, which loads and calls this function. */
export async function openManager<const States extends Deciders = Readonly<Record<string, AnyDecider>>>(
  options: ManagerOptions<States>,
): Promise<Manager<States>> {
  const settings = resolveManagerOptions(
    validateManagerOptions(options).store === undefined
      ? options
      : (await import('../stores/host/store-log.ts')).withStoreAsLog('openManager', options),
  )
  const deciders = validateDeciders(options.state)
  const running = await startManager(settings).catch((error: unknown) => {
    throw translateWrongKeyError(error)
  })
  const serving = running.serving()
  if (serving === null)
    throw (await running.ended) ?? new ClusterError('INTERNAL', 'the manager was closed while it opened')
  return toPublicManager(serving, { ...running, deciders })
}

function notRunningError(cause: Error | null): ClusterError {
  const message =
    cause === null ? 'the manager was closed; open it again' : `the manager has stopped by itself: ${cause.message}`
  return new ClusterError('MANAGER_NOT_RUNNING', message)
}

/** Builds the public `Manager` object for a running manager. Aborting the signal rejects pending and new calls. */
export function toPublicManager<const States extends Deciders>(
  { store, operations, clock, services, http, accept, peerOfChain, events, address, clusterId, nodeId }: ServingManager,
  { deciders, signal, failure, close, ended }: Omit<RunningManager, 'serving'> & { readonly deciders: DecidersByName },
): Manager<States> {
  const closed = createSharedAbortController()
  signal.addEventListener('abort', () => {
    closed.abort(notRunningError(failure()))
  })
  const own = createAppStateMethods(deciders, { store, events, closed: closed.signal })
  const end = ended.then((error) => {
    if (error !== null) throw error
  })
  // Prevents an unhandled rejection if the program never awaits this promise.
  end.catch(() => undefined)
  const calls = createManagerMethods(operations.caller(closed.signal), { clock, closed: closed.signal })
  const handler = createOidcHandler(() => {
    closed.signal.throwIfAborted()
    return calls.oidc.documents()
  })
  return {
    ...calls,
    oidc: { ...calls.oidc, handler },
    ...createAcceptMethods({ accept, clock, events, http, peerOfChain, nodes: calls.nodes }, closed.signal),
    as: (user) => {
      const caller = callerOfUser(user, store.state)
      return {
        ...createManagerMethods(operations.caller(closed.signal, caller), { clock, closed: closed.signal }),
        events: (options) => readEventsAs(caller, events.read(options)),
      }
    },
    closed: end,
    id: nodeId,
    clusterId,
    address,
    get trustBundle() {
      return trustBundleOf(requireFoundedAuthority(store.state()))
    },
    tls: services,
    http,
    events: events.read,
    state: own.state as Manager<States>['state'],
    commit: own.commit as Manager<States>['commit'],
    sync: async () => {
      closed.signal.throwIfAborted()
      await store.upToDate().catch((error: unknown) => {
        closed.signal.throwIfAborted()
        throw error
      })
    },
    close,
    [Symbol.asyncDispose]: close,
  }
}
