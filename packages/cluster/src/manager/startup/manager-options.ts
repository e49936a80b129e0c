import type { dangerouslyExposeManagerToTheInternet } from '@leastwise/identity/node'
import type { Anchoring } from '@leastwise/raftlog'
import type { ManagerEvent } from '../../contract/events.ts'
import type { IssueFrom } from '../../contract/issue-from.ts'
import { parseOrigins } from '../../services/proofs/proof-url.ts'
import type { SecretSource } from '../../sources/secret-source.ts'
import type { AnyDecider } from '../../storage/own-state/any-decider.ts'
import { checkMember, knownOptions } from '../../system/options.ts'
import type { RootPlace } from '../ca/root/root-place.ts'
import { checkSources } from '../secrets/sources/outside.ts'
import { isReplicaLog, type ReplicaLog } from './replicas/replica-log.ts'
import type { SharedLog } from './shared-log.ts'

/** Options of {@link openManager}. */
export interface ManagerOptions<States extends Readonly<Record<string, AnyDecider>>> {
  /** The manager's own directory; it is created if it is missing. One of `leastwise-orchestrator` opens, too. Only with `postgresLog` it is optional. */
  readonly directory?: string
  /** How long to wait while another manager holds the directory, as in an overlapping deploy. The default is 0. */
  readonly waitForDirectoryMs?: number
  /** How long the first join with `managers` waits at least for a manager that is not up yet. */
  readonly waitForManagerMs?: number
  /** `HOST:PORT` for nodes; port 0 lets the system choose. Optional with `url`. Docker's engines and nodes of release 0.2 need it. */
  readonly listen?: string
  /** The public URL at which nodes and operators reach the manager through the application's own server, such as `https://app.example/leastwise`. See {@link ManagerHttp.attach}. */
  readonly url?: string
  /**
   * The public origin that `http.peerOf` expects in proofs, such as `https://app.example`, or a list of them. The
   * default is the origin of `url`. If a proxy removes the start of each path, add that start.
   */
  readonly origin?: string | readonly string[]
  /** Needed once the manager is locked, and always with `postgresLog`. Replicas take `[next, old]` while the key is changed. */
  readonly unlockKey?: string | readonly string[]
  /** Where secrets are kept outside of the cluster, such as `{ vault: vaultSource(…) }` of `leastwise/sources`. Give each manager the same. */
  readonly sources?: Readonly<Record<string, SecretSource>>
  /** Deciders of your own, by name. Their state is kept in the manager's log. Commands, events and states are plain data. */
  readonly state?: States
  /** Where other nodes reach it, if that is not the address on which it listens. Not port 0 or `0.0.0.0`. It needs `listen`. */
  readonly advertise?: string
  /** `HOST:PORT` for operators on other machines. Each needs an identity of their own. */
  readonly operatorListen?: string
  /** Several managers share a log: `etcdLog(…)` of `leastwise/etcd`. Replicas without a disk take `postgresLog(…)` of `leastwise/postgres`. An anchor remembers how far a log in the directory had come. */
  readonly log?: Anchoring | ReplicaLog | SharedLog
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

/** The options of a manager with any deciders. */
export type AnyManagerOptions = ManagerOptions<Readonly<Record<string, AnyDecider>>>

const OPTIONS = {
  advertise: 'a string?',
  directory: 'the path of a directory',
  issueFrom: "'root' or 'intermediate'?",
  listen: 'a string?',
  log: 'an object?',
  managers: 'a list of strings?',
  maxConnections: 'a whole number from 1 up?',
  maxConnectionsPerAddress: 'a whole number from 1 up?',
  networkKeys: 'true or false?',
  onEvent: 'a function?',
  operatorListen: 'a string?',
  origin: 'a string or a list of strings?',
  ownCa: 'an object?',
  root: 'an object?',
  signal: 'an AbortSignal?',
  sources: 'an object?',
  state: 'an object?',
  token: 'a string or bytes?',
  trustDomain: 'a string?',
  trustPublic: 'the path of a directory?',
  unlockKey: 'a string or bytes?',
  url: 'a string?',
  waitForDirectoryMs: 'a whole number?',
  waitForManagerMs: 'a whole number?',
} as const

const REPLICA_OPTIONS = {
  ...OPTIONS,
  directory: 'the path of a directory?',
  unlockKey: 'a string or a list of strings?',
} as const

/** Validates the names and types of the options that a program passes to `openManager`, and returns them. */
export function validateManagerOptions(options: AnyManagerOptions): AnyManagerOptions {
  const isReplica = isReplicaLog((Object(options) as AnyManagerOptions).log)
  const known = knownOptions('openManager', options, isReplica ? REPLICA_OPTIONS : OPTIONS)
  const { ownCa, log, root, sources, url, listen, advertise } = known
  if (ownCa !== undefined)
    knownOptions('ownCa of openManager', ownCa, { certificates: 'a string', privateKey: 'a string or bytes' })
  // With any other value the root key or the log would silently stay in this directory.
  if (root !== undefined)
    checkMember('openManager', 'as root what fileRoot, hsmRoot or externalRoot returns', root, 'kind')
  if (log !== undefined && !isReplica && !('anchor' in log))
    checkMember('openManager', 'as log etcdLog(…) or { anchor }', log, 'found')
  if (sources !== undefined) checkSources(sources)
  if (listen === undefined && url === undefined)
    throw new TypeError('openManager: listen is undefined; give a string, or give url')
  if (listen === undefined && advertise !== undefined)
    throw new TypeError('openManager: advertise needs listen; leave it out, since nodes are told the url')
  parseOrigins('openManager', options.origin)
  return options
}
