import { parseTrustDomain, trustBundleOf } from '@leastwise/identity'
import { dangerouslyExposeManagerToTheInternet } from '@leastwise/identity/node'
import { type Anchoring, RaftLogError } from '@leastwise/raftlog'
import type { ManagerAnnouncement, ManagerEvent } from '../contract/events.ts'
import type { IssueFrom } from '../contract/issue-from.ts'
import { ClusterError, codeOf } from '../errors.ts'
import type { EventStream } from '../events/event-stream.ts'
import type { RootPlace } from '../manager/ca/root/root-place.ts'
import { checkSources } from '../manager/secrets/sources/outside.ts'
import { parseAdvertised } from '../manager/server/advertised.ts'
import { connectionLimits } from '../manager/server/connection-limits.ts'
import type { JoinAsManager, ManagerSettings } from '../manager/startup/manager-settings.ts'
import type { Serving } from '../manager/startup/serving.ts'
import type { SharedLog } from '../manager/startup/shared-log.ts'
import { startManager } from '../manager/startup/start-manager.ts'
import { foundedCluster } from '../manager/state/founded-cluster.ts'
import type { ServiceTls } from '../services/service-types.ts'
import type { SecretSource } from '../sources/secret-source.ts'
import type { Versioned } from '../storage/own-state/rules.ts'
import { parseAddress } from '../system/address.ts'
import { checkMember, knownOptions } from '../system/options.ts'
import { privateKeyIn } from '../system/private-key.ts'
import { createSharedAbort } from '../system/shared-abort.ts'
import { typedCredential } from '../system/typed-text.ts'
import { type ManagerCalls, managerCalls } from './manager-calls.ts'
import { type Deciders, decidersOf, stateCalls } from './state-calls.ts'

/**
 * A decider with any commands, events and state.
 *
 * The result of each fault:
 *
 * - `decide` or `evolve` throws: The call rejects with that error. Nothing is written.
 * - `evolve` returns nothing or a promise: `TypeError`. Nothing is written.
 * - an event is not plain data: `TypeError`. Nothing is written.
 * - the next state is not plain data: `TypeError` for a small state. For a large one the log keeps the events in place
 *   of a snapshot, and a manager announces `background-failed` with `STATE_NOT_KEPT`.
 * - the events of one call take more than 16 MiB, or 1 MiB with etcd: `ENTRY_TOO_LARGE`.
 * - all states together would take more than 256 MiB: `STATE_TOO_LARGE`. Events that make room are still taken.
 * - `evolve` fails on a stored event: `STATE_UNREADABLE` for this state. The log keeps all of its events.
 *
 * A state of up to 4 KiB is small. `decide`, `commit` and `state` give copies of it, and a change to a copy has no
 * effect.
 *
 * A large state is not copied for each call, so a commit costs the same however large the state is. Only read what you
 * get of it:
 *
 * - A change to it never reaches the log, a snapshot or another manager. Later calls in this process can show it until
 *   the next copy is made. Code that is found to change a large state gets a copy each time from then on, which is
 *   slow.
 * - If `evolve` works in place, later events can change what you got. Read them right after the `await`, or keep a
 *   `structuredClone`.
 * - A process holds up to four copies of it, and a journal two. They are built anew after `evolve` has thrown, and
 *   after another manager was faster with the same state.
 */
export interface AnyDecider extends Pick<Versioned, 'migrate' | 'previous' | 'version'> {
  /** See {@link Versioned.recover}. */
  readonly recover?: (state: never, event: never, error: unknown) => unknown
  readonly initial: unknown
  readonly decide: (state: never, command: never) => readonly unknown[]
  readonly evolve: (state: never, event: never) => unknown
}

type StateOf<Decider extends AnyDecider> = ReturnType<Decider['evolve']>
type CommandOf<Decider extends AnyDecider> = Parameters<Decider['decide']>[1]

/** Options of {@link openManager}. */
export interface ManagerOptions<States extends Readonly<Record<string, AnyDecider>>> {
  /** The manager's own directory; its last part is made when it is missing. One of `leastwise-orchestrator` opens, too. */
  readonly directory: string
  /** `HOST:PORT` for nodes; port 0 lets the system choose. */
  readonly listen: string
  /** Needed once the manager is locked. */
  readonly unlockKey?: string
  /** Where secrets are kept outside of the cluster, such as `{ vault: vaultSource(…) }` of `leastwise/sources`. Give each manager the same. */
  readonly sources?: Readonly<Record<string, SecretSource>>
  /** Deciders of your own, by name. Their state is kept in the manager's log. Commands, events and states are plain data. */
  readonly state?: States
  /** Where other nodes reach it, if that is not the address on which it listens. Not port 0 or `0.0.0.0`. */
  readonly advertise?: string
  /** `HOST:PORT` for operators on other machines. Each needs an identity of their own. */
  readonly operatorListen?: string
  /** Several managers share a log: `etcdLog(…)` of `leastwise/etcd`. An anchor remembers how far a log in the directory had come. */
  readonly log?: Anchoring | SharedLog
  /** Other managers of the cluster that this one joins, needed the first time. One is enough. */
  readonly managers?: readonly [string, ...string[]]
  /** The join token with which this manager joins the others. */
  readonly token?: string
  /** Where the key of the root is: `hsmRoot(…)`, `fileRoot(…)` or `externalRoot(…)` of `leastwise/root`. In the log unless given. */
  readonly root?: RootPlace
  /** Founds the cluster on your own CA: PEM of the root, or of an intermediate and its root, and PEM or DER of the key. */
  readonly ownCa?: { readonly certificates: string; readonly privateKey: string | Uint8Array }
  /** With `intermediate`, the manager issues certificates of workers from an intermediate CA of its own. The key of the root can then be elsewhere. */
  readonly issueFrom?: IssueFrom
  /** The SPIFFE trust domain. Nodes get the SPIFFE ID `spiffe://DOMAIN/node/ID`. */
  readonly trustDomain?: string
  /** Gives all nodes shared keys for what they send each other, from now on: `node.networkKeys()`. Docker's engines encrypt their overlay networks with them. */
  readonly networkKeys?: boolean
  /** The operators' `trust/public`, or a copy. Nodes whose `trust` has no source read there what the operators have signed. */
  readonly trustPublic?: string
  /** The highest number of connections, 10,000 unless given. A node has two, and four for some seconds. */
  readonly maxConnections?: number
  /** The highest number of connections from one address whose callers have not proven yet that they are nodes; 1,024 unless given. Raise it if more nodes are behind one address. */
  readonly maxConnectionsPerAddress?: number
  /** Stops the opening, and later closes the manager. */
  readonly signal?: AbortSignal
  /** Hears the same as {@link Manager.events}, also while the manager is being opened. */
  readonly onEvent?: (event: ManagerEvent) => void
  readonly [dangerouslyExposeManagerToTheInternet]?: true
}

/** A manager in this process. */
// oxlint-disable-next-line typescript/no-generated-empty-object-type -- a name of a state would exclude managers that have not got it
export interface Manager<States extends Readonly<Record<string, AnyDecider>> = Readonly<Record<never, AnyDecider>>>
  extends ManagerCalls,
    AsyncDisposable {
  readonly id: string
  readonly clusterId: string
  /** Where nodes reach it: `HOST:PORT`. */
  readonly address: string
  /** PEM of the cluster's roots, for clients that have no identity here. */
  readonly trustBundle: string
  /** Mutual TLS for services between the nodes of the cluster. */
  readonly tls: ServiceTls
  /** Events for operators: the recent ones, and then each new one until the manager is closed. */
  readonly events: EventStream<ManagerAnnouncement>['read']
  /**
   * The state of one of your deciders, as far as this manager has read the log. Only read it: a change to it is never stored.
   *
   * @throws ClusterError `STATE_TOO_NEW` if a higher version of the decider has written, `STATE_UNREADABLE` if `evolve` fails on a stored event.
   */
  readonly state: <Name extends keyof States & string>(name: Name) => StateOf<States[Name]>
  /** Passes a command to one of your deciders. It resolves with the state right after its events, when they are durable. If `decide` or `evolve` throws, this rejects with the same error, and nothing has changed. */
  readonly commit: <Name extends keyof States & string>(
    name: Name,
    command: CommandOf<States[Name]>,
  ) => Promise<StateOf<States[Name]>>
  /** Resolves when `state` and all lists show everything that any manager had acknowledged before the call. It rejects if the log cannot be reached. */
  readonly sync: () => Promise<void>
  readonly close: () => Promise<void>
}

const OPTIONS = {
  advertise: 'a text?',
  directory: 'the path of a directory',
  issueFrom: "'root' or 'intermediate'?",
  listen: 'a text',
  log: 'an object?',
  managers: 'a list of texts?',
  maxConnections: 'a whole number from 1 up?',
  maxConnectionsPerAddress: 'a whole number from 1 up?',
  networkKeys: 'true or false?',
  onEvent: 'a function?',
  operatorListen: 'a text?',
  ownCa: 'an object?',
  root: 'an object?',
  signal: 'an AbortSignal?',
  sources: 'an object?',
  state: 'an object?',
  token: 'a text or bytes?',
  trustDomain: 'a text?',
  trustPublic: 'the path of a directory?',
  unlockKey: 'a text or bytes?',
} as const

/** The same words as a journal's, whatever the key opens. */
export function asKeysError(error: unknown): unknown {
  return codeOf(error) === 'KEY_FILE_WRONG_KEY'
    ? new RaftLogError('KEYS_WRONG', 'this is not the unlock key of the manager; give the one that was set last', {
        cause: error,
      })
    : error
}

const asBytes = (key: string | Uint8Array): Uint8Array =>
  typeof key === 'string' ? new TextEncoder().encode(key) : key

function keyFor(isLocked: boolean, unlockKey: string | undefined): Uint8Array | null {
  if (isLocked && unlockKey === undefined)
    throw new RaftLogError('KEYS_LOCKED', 'the manager is locked; give its unlock key')
  if (!isLocked && unlockKey !== undefined)
    throw new ClusterError('NOT_LOCKED', 'the manager is not locked; open it without an unlock key, then lock it')
  return unlockKey === undefined ? null : asBytes(typedCredential('unlock key', unlockKey))
}

function joinWith(managers: readonly string[] | undefined, token: string | undefined): JoinAsManager | null {
  if (managers === undefined && token === undefined) return null
  // Without the one or the other it would found a cluster of its own.
  if (managers === undefined || managers.length === 0)
    throw new TypeError(
      "openManager: managers is missing or empty; give the addresses of managers to join, such as ['HOST:PORT'], or leave the token out",
    )
  return {
    managers: managers.map(parseAddress),
    token: () => {
      if (token === undefined)
        throw new ClusterError('TOKEN_NEEDED', 'this manager has not joined yet; give it a join token')
      return typedCredential('join token', token)
    },
  }
}

/** Validates the options of `openManager`, and converts them. */
export function settingsOf(options: ManagerOptions<Readonly<Record<string, AnyDecider>>>): ManagerSettings {
  const { onEvent, ownCa, unlockKey, ...given } = knownOptions('openManager', options, OPTIONS)
  if (ownCa !== undefined)
    knownOptions('ownCa of openManager', ownCa, { certificates: 'a text', privateKey: 'a text or bytes' })
  const { log = null, root = null, advertise, operatorListen, trustDomain } = given
  // Anything else would leave the key of the root, or the log, in this directory without a word.
  if (root !== null) checkMember('openManager', 'as root what fileRoot, hsmRoot or externalRoot returns', root, 'kind')
  if (log !== null && !('anchor' in log)) checkMember('openManager', 'as log etcdLog(…) or { anchor }', log, 'found')
  if (given.sources !== undefined) checkSources(given.sources)
  const expose = given[dangerouslyExposeManagerToTheInternet]
  const reach = expose === undefined ? {} : { [dangerouslyExposeManagerToTheInternet]: expose }
  return {
    directory: given.directory,
    listen: { ...parseAddress(given.listen), ...reach },
    operatorListen: operatorListen === undefined ? null : { ...parseAddress(operatorListen), ...reach },
    advertise: advertise === undefined ? null : parseAdvertised(advertise),
    ...(log !== null && 'anchor' in log ? { anchoring: log, shared: null } : { anchoring: null, shared: log }),
    root,
    ownCa:
      ownCa === undefined
        ? null
        : { certificates: ownCa.certificates, privateKey: privateKeyIn(asBytes(ownCa.privateKey), 'ownCa.privateKey') },
    issueFrom: given.issueFrom ?? 'root',
    trustDomain: trustDomain === undefined ? null : parseTrustDomain(trustDomain),
    trustPublic: given.trustPublic ?? null,
    networkKeys: given.networkKeys ?? false,
    limits: connectionLimits(given),
    sources: given.sources ?? {},
    join: joinWith(given.managers, given.token),
    tokensFor: [],
    onToken: () => undefined,
    unlockKey: (isLocked) => keyFor(isLocked, unlockKey),
    command: 'leastwise',
    ...(onEvent === undefined ? {} : { onEvent }),
    signal: given.signal ?? new AbortController().signal,
  }
}

/** Loaded and called by the function of the same name in `opening.ts`, which says more. */
export async function openManager<
  const States extends Readonly<Record<string, AnyDecider>> = Readonly<Record<string, AnyDecider>>,
>(options: ManagerOptions<States>): Promise<Manager<States>> {
  const settings = settingsOf(options)
  const deciders = decidersOf(options.state)
  const running = await startManager(settings).catch((error: unknown) => {
    throw asKeysError(error)
  })
  const serving = running.serving()
  if (serving === null)
    throw (await running.ended) ?? new ClusterError('INTERNAL', 'the manager was closed while it opened')
  return managerOf(serving, { ...running, deciders })
}

/** A manager as a host has it, on one that serves. The signal ends what waits. */
export function managerOf<const States extends Readonly<Record<string, AnyDecider>>>(
  { store, operations, clock, services, events, address, clusterId, nodeId }: Serving,
  {
    deciders,
    signal,
    close,
  }: { readonly deciders: Deciders; readonly signal: AbortSignal; readonly close: () => Promise<void> },
): Manager<States> {
  const closed = createSharedAbort()
  signal.addEventListener('abort', () => {
    closed.abort(new ClusterError('MANAGER_NOT_RUNNING', 'the manager was closed; open it again'))
  })
  const own = stateCalls(deciders, { store, events, closed: closed.signal })
  return {
    ...managerCalls({ store, operations, clock, closed: closed.signal }),
    id: nodeId,
    clusterId,
    address,
    get trustBundle() {
      return trustBundleOf(foundedCluster(store.state()))
    },
    tls: services,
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
