import { checkHasProperty } from '@leastwise/base'
import { type IssueFrom, type ManagerEvent, validateOptions } from '@leastwise/contract'
import type { Anchoring } from '@leastwise/log/anchor/anchoring.ts'
import type { dangerouslyExposeManagerToTheInternet } from '@leastwise/mtls/listen-address.ts'
import { parseOrigins } from '@leastwise/peer'
import type { RollbackAnchor } from '@leastwise/raftlog/contract/rollback-anchor.ts'
import type { Store } from '@leastwise/storage/stores/store.ts'
import type { ExternalRootKeyLocation } from '../ca/root/root-place.ts'
import { checkSources } from '../secrets/sources/external-sources.ts'
import type { SecretSource } from '../sources/secret-source.ts'
import type { AnyDecider, Deciders } from '../state/own/any-decider.ts'
import { isReplicaLog, type ReplicaLog } from './replica-log.ts'
import type { SharedLog } from './shared-log.ts'

/** Options of {@link openManager}. */
export interface ManagerOptions<States extends Deciders> {
  /**
   * The manager's data directory. It is created if it is missing. The directory of `leastwise manager` works, too.
   * The option is required unless you give `store`, or `log` is `postgresLog(…)`.
   */
  readonly directory?: string
  /**
   * Keeps all state in your own database, encrypted under `unlockKey`. All processes on one store are replicas of one
   * manager. The store needs `trim`. A `directory` then holds only the socket for `leastwise --data`.
   */
  readonly store?: Store
  /**
   * With `store`: one rollback anchor for all replicas, which is kept outside the store. It records the log's position
   * before a change that revokes a right is acknowledged. An older store is then refused with `LOG_ROLLED_BACK`.
   */
  readonly anchor?: RollbackAnchor
  /** With `store`: accepts a rollback, although the later changes are lost. The error message gives the number. */
  readonly acceptRollback?: number
  /**
   * The id of the cluster that this manager must find, as in {@link Manager.clusterId}. Set it after the first start.
   * An empty directory or database is then refused with `LOG_MISSING`, and another cluster with `CLUSTER_EXISTS`.
   * Without this option, a manager that has lost its volume founds a new cluster, which no node trusts.
   */
  readonly clusterId?: string
  /** How long to wait while another manager holds the directory, as in an overlapping deploy. The default is 0. */
  readonly waitForDirectoryMs?: number
  /**
   * How long the first join keeps retrying while none of the `managers` is running. The last attempt may end after this
   * time.
   */
  readonly waitForManagerMs?: number
  /**
   * The `HOST:PORT` on which the manager listens for nodes. With port 0 the system chooses a port. This option may be
   * omitted if `url` is set, but Docker engines cannot connect without it. With `'none'`, the manager opens no port and
   * needs no `url`. Agents then reach it through {@link Manager.accept}.
   */
  readonly listen?: string
  /** The public URL at which nodes and operators reach the manager through the application's own server, such as `https://app.example/leastwise`. See {@link ManagerHttp.attach}. */
  readonly url?: string
  /**
   * The public origin that `http.peerOf` expects in request proofs, such as `https://app.example`, or a list of
   * origins. The default is the origin of `url`. If a proxy removes a prefix from each path, append that prefix to the
   * origin.
   */
  readonly origin?: string | readonly string[]
  /**
   * The unlock key, from `createUnlockKey`. At the first start, the manager is created locked with this key, so no key
   * reaches the disk unencrypted. The option is required for a locked manager, and always with `store` or
   * `postgresLog`. Give replicas `[next, old]` while the key is being changed.
   */
  readonly unlockKey?: string | readonly string[]
  /**
   * External stores of secrets, by name, such as `{ vault: vaultSource(…) }` from `leastwise/sources`. Give every
   * manager the same sources.
   */
  readonly sources?: Readonly<Record<string, SecretSource>>
  /**
   * Your application's deciders (state machines), by name. Their states are stored in the manager's log. Commands,
   * events and states must be plain data.
   */
  readonly state?: States
  /**
   * The address at which other nodes reach the manager, if it differs from `listen`. The address cannot have port 0 or
   * the host `0.0.0.0`. This option requires `listen`.
   */
  readonly advertise?: string
  /**
   * The `HOST:PORT` on which the manager listens for operators on other machines. Each operator needs a separate
   * identity.
   */
  readonly operatorListen?: string
  /**
   * Pass `etcdLog(…)` from `leastwise/etcd` to share the log among several managers, or `postgresLog(…)` from
   * `leastwise/postgres` for replicas without a disk. Or pass a rollback anchor, which records the position of a log in
   * the data directory.
   */
  readonly log?: Anchoring | ReplicaLog | SharedLog
  /**
   * The addresses of managers of the cluster that this manager joins. The addresses are needed only at the first start.
   * One address is enough.
   */
  readonly managers?: readonly [string, ...string[]]
  /** The join token with which this manager joins an existing cluster. */
  readonly token?: string
  /**
   * The location of the root key: `hsmRoot(…)`, `fileRoot(…)` or `externalRoot(…)` from `leastwise/root`. By default
   * the key is in the log.
   */
  readonly root?: ExternalRootKeyLocation
  /**
   * Founds the cluster with your own CA. `certificates` is the PEM of the root, or of an intermediate and its root.
   * `privateKey` is the CA's key in PEM or DER.
   */
  readonly ownCa?: { readonly certificates: string; readonly privateKey: string | Uint8Array }
  /**
   * With `intermediate`, the manager issues the certificates of workers from its own intermediate CA. The manager then
   * does not need the root key.
   */
  readonly issueFrom?: IssueFrom
  /** The SPIFFE trust domain. Nodes get the SPIFFE ID `spiffe://DOMAIN/node/ID`. */
  readonly trustDomain?: string
  /**
   * The URL at which verifiers find the keys for the JWTs of tasks, such as `https://id.example`. Serve the keys at
   * that URL with `oidc.handler`, or publish `oidc.documents()`. This option requires a trust domain. The cluster
   * stores the URL that was set most recently by any manager.
   */
  readonly issuer?: string
  /**
   * Enables keys that all nodes share to encrypt their traffic; see `node.networkKeys()`. The keys then stay enabled
   * permanently. Docker engines use these keys to encrypt overlay networks.
   */
  readonly networkKeys?: boolean
  /**
   * After a restore, the manager learns from its nodes which of them have renewed, joined or been removed since the
   * backup. Pass `false` after a break-in, because the attacker's changes would return too. The default is `true`.
   */
  readonly learnFromNodes?: boolean
  /**
   * The operators' directory `trust/public`, or a copy of it. The manager serves this signed metadata to nodes whose
   * option `trust` has no source. By default it serves the publication that the operators' commands have sent to it.
   */
  readonly trustPublic?: string
  /**
   * The limit on connections, and so on connected nodes. The default is 10,000, and `status` warns at 80 %. Renewals
   * have room above the limit, so let the process open half as many files again.
   */
  readonly maxConnections?: number
  /**
   * The maximum number of unauthenticated connections from one address. The default is 1,024, and 2,048 with `url`.
   * Raise the limit if more nodes share one address.
   */
  readonly maxConnectionsPerAddress?: number
  /** Aborts the start, or closes the manager if it is open. */
  readonly signal?: AbortSignal
  /** Receives the same events as {@link Manager.events}, including those while the manager is opening. */
  readonly onEvent?: (event: ManagerEvent) => void
  readonly [dangerouslyExposeManagerToTheInternet]?: true
}

/** The options of a manager, for any type of the option `state`. */
export type AnyManagerOptions = ManagerOptions<Readonly<Record<string, AnyDecider>>>

const MANAGER_OPTION_TYPES = {
  acceptRollback: 'a whole number from 1 up?',
  advertise: 'a string?',
  anchor: 'an object?',
  clusterId: 'an id?',
  directory: 'the path of a directory',
  issueFrom: "'root' or 'intermediate'?",
  issuer: 'a string?',
  listen: 'a string?',
  log: 'an object?',
  managers: 'a list of strings?',
  maxConnections: 'a whole number from 1 up?',
  maxConnectionsPerAddress: 'a whole number from 1 up?',
  networkKeys: 'true or false?',
  learnFromNodes: 'true or false?',
  onEvent: 'a function?',
  operatorListen: 'a string?',
  origin: 'a string or a list of strings?',
  ownCa: 'an object?',
  root: 'an object?',
  signal: 'an AbortSignal?',
  sources: 'an object?',
  state: 'an object?',
  store: 'an object?',
  token: 'a string or bytes?',
  trustDomain: 'a string?',
  trustPublic: 'the path of a directory?',
  unlockKey: 'a string or bytes?',
  url: 'a string?',
  waitForDirectoryMs: 'a whole number?',
  waitForManagerMs: 'a whole number?',
} as const

const REPLICA_OPTION_TYPES = {
  ...MANAGER_OPTION_TYPES,
  directory: 'the path of a directory?',
  unlockKey: 'a string or a list of strings?',
} as const

/** Validates the names and types of the options that a program passes to `openManager`, and returns the options. */
export function validateManagerOptions(options: AnyManagerOptions): AnyManagerOptions {
  const given = Object(options) as AnyManagerOptions
  const isReplica = isReplicaLog(given.log) || given.store !== undefined
  const known = validateOptions('openManager', options, isReplica ? REPLICA_OPTION_TYPES : MANAGER_OPTION_TYPES)
  const { ownCa, log, root, sources, url, listen, advertise } = known
  if (known.store === undefined && (known.anchor ?? known.acceptRollback) !== undefined)
    throw new TypeError('openManager: anchor and acceptRollback need store; without a store, give them in log')
  if (ownCa !== undefined)
    validateOptions('ownCa of openManager', ownCa, { certificates: 'a string', privateKey: 'a string or bytes' })
  // An invalid value is refused. Otherwise it would be ignored, and the root key or the log would silently stay in this
  // directory.
  if (root !== undefined)
    checkHasProperty('openManager', 'as root what fileRoot, hsmRoot or externalRoot returns', root, 'kind')
  if (log !== undefined && !isReplica && !('anchor' in log))
    checkHasProperty('openManager', 'as log etcdLog(…) or { anchor }', log, 'found')
  if (sources !== undefined) checkSources(sources)
  if (listen === undefined && url === undefined)
    throw new TypeError("openManager: listen is undefined; give a string, as 'HOST:PORT' or 'none', or give url")
  if ((listen ?? 'none') === 'none' && advertise !== undefined)
    throw new TypeError('openManager: advertise needs listen; leave it out, since nodes are told the url')
  parseOrigins('openManager', options.origin)
  return options
}
