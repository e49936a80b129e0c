import { resolve } from 'node:path'
import type { HeldEvictions } from '@leastwise/identity'
import { SwarmError } from '@leastwise/swarm'
import type { MetadataSource } from '@leastwise/trust'
import type { NodeAnnouncement, NodeEvent } from '../contract/events.ts'
import { asError, ClusterError } from '../errors.ts'
import { createEventStream, type EventStream } from '../events/event-stream.ts'
import type { ServiceTls } from '../services/service-types.ts'
import { type Address, formatAddress, parseAddress } from '../system/address.ts'
import { isFingerprint } from '../system/key-fingerprint.ts'
import { checkArgument, knownOptions } from '../system/options.ts'
import { createSharedAbort } from '../system/shared-abort.ts'
import { typedCredential } from '../system/typed-text.ts'
import { createNetworkKeyBoard, type NetworkKeys } from '../worker/network-keys.ts'
import type { JoinedNode, NodeSettings } from '../worker/node-settings.ts'
import { runNode } from '../worker/run-node.ts'
import { dangerouslyWriteSecretsToDisk } from '../worker/secrets/disk-mount.ts'
import type { TaskHandler } from '../worker/tasks/task-handler.ts'
import type { NodeTrust } from '../worker/trust/node-trust.ts'

/**
 * Options of {@link openNode}.
 *
 * A node or manager that has joined needs no `token`, and starts with its used one. If the token names another root
 * than the data directory, the event `token-unused` says so. That is harmless after a rotation of the root. If the
 * manager at the given address proves to be of the token's cluster and not of the node's, the process ends with
 * `TOKEN_OF_ANOTHER_CLUSTER`. The directory keeps its identity; use an empty one to join.
 */
export interface NodeOptions {
  /** The node's own directory; its last part is made when it is missing. One of a `leastwise-orchestrator` worker opens, too. */
  readonly directory: string
  /** `HOST:PORT` of managers. One is enough, because the node learns the others. A function is called again while no manager can be reached: their addresses may have changed. */
  readonly managers: readonly string[] | (() => readonly string[])
  /** The join token, needed the first time. */
  readonly token?: string
  /** The name in lists of nodes; the name of this machine unless given. */
  readonly name?: string
  /** Directories that tasks may use although this process is not root. */
  readonly share?: readonly string[]
  /**
   * Runs only what these operators have signed: `{ root, ...systemTrust({ file, source }) }`, where `root` is their `root.json`, or its SHA-256. Without `source` the managers are asked, who need `trustPublic`. A task with a `spec` is refused.
   * `zone` says where the node is, for work that they allow in certain zones only.
   */
  readonly trust?: NodeTrust
  /** See the symbol. */
  readonly [dangerouslyWriteSecretsToDisk]?: true
  /** Stops joining, and later closes the node. */
  readonly signal?: AbortSignal
  /** Hears the same as {@link Node.events}, also while the node is being opened. */
  readonly onEvent?: (event: NodeEvent) => void
}

/** A node in this process. It keeps its session, renews its certificate, and runs what it is assigned. */
export interface Node extends AsyncDisposable {
  readonly id: string
  readonly clusterId: string
  /** Mutual TLS for services between the nodes of the cluster. */
  readonly tls: ServiceTls
  /** Sets the function that does tasks with a `spec`. They wait until it is set. It can be set once. */
  readonly run: <Spec = unknown>(handler: TaskHandler<Spec>) => void
  /** The shared keys of all nodes: the present ones, and the next ones at each change, until the node is closed. The managers need the option `networkKeys`. */
  readonly networkKeys: (options?: { readonly signal?: AbortSignal }) => AsyncGenerator<NetworkKeys, void, void>
  /** Events for operators: the recent ones, and then each new one until the node is closed. */
  readonly events: EventStream<NodeAnnouncement>['read']
  /** Resolves when the node has ended: the program has closed it, or an operator has removed it. Rejects with the error if it ended by one. */
  readonly closed: Promise<'closed' | 'evicted'>
  /** Stops its tasks, each within its grace period, and then wipes their secrets. */
  readonly close: () => Promise<void>
}

const OPTIONS = {
  directory: 'the path of a directory',
  managers: 'anything',
  name: 'a text?',
  onEvent: 'a function?',
  share: 'a list of texts?',
  signal: 'an AbortSignal?',
  token: 'a text or bytes?',
  trust: 'anything?',
} as const

export const nodeOptions = (options: NodeOptions): NodeOptions => knownOptions('openNode', options, OPTIONS)

/** Printable, and no longer than a name in DNS. */
const NAME = /^\P{C}{1,253}$/u

const isSource = (source: Partial<MetadataSource> | null): boolean => typeof source?.fetch === 'function'

/** JavaScript may give anything, and a node that has joined by then would have spent its token. */
const isTrust = (trust: Partial<NodeTrust> | null): boolean => {
  const { root, memory, source } = trust ?? {}
  const isRoot = root instanceof Uint8Array || (typeof root === 'string' && isFingerprint(root))
  return isRoot && typeof memory?.load === 'function' && (source === undefined || isSource(source))
}

/** So long a node that has just joined waits for its first list of evictions; without one its services let nobody in. */
const FIRST_LIST_MS = 10_000

/** Resolves when the node has heard of evictions, now or in an earlier life. */
async function firstList(evictions: HeldEvictions): Promise<void> {
  if (evictions.view.validUntil > 0) return
  await new Promise<void>((resolve) => {
    // A node that is closed meanwhile keeps no process alive.
    const timer = setTimeout(resolve, FIRST_LIST_MS).unref()
    const leave = evictions.follow({
      recheck: () => {
        clearTimeout(timer)
        leave()
        resolve()
      },
    })
  })
}

/** Loaded and called by the function of the same name in `opening.ts`, which says more. */
export async function openNode(options: NodeOptions): Promise<Node> {
  return await openNodeWith(options, {})
}

/** The same node where its managers, its clock and what it keeps are given. */
export async function openNodeWith(
  options: NodeOptions,
  ports: Pick<NodeSettings, 'clock' | 'kill' | 'openHome' | 'openLink'>,
): Promise<Node> {
  const known = nodeOptions(options)
  const { directory, managers, token, name, share = [], signal, onEvent, trust } = known
  if (name !== undefined && !NAME.test(name)) throw new TypeError('openNode: name has 1 to 253 printable characters')
  if (trust !== undefined && !isTrust(trust))
    throw new TypeError('openNode: trust has to be { root, ...systemTrust({ file, source }) }')
  const addresses = (): readonly [Address, ...Address[]] => {
    const given: unknown = typeof managers === 'function' ? managers() : managers
    const [first, ...others] = Array.isArray(given) ? given.map(String).map(parseAddress) : []
    if (first === undefined)
      throw new TypeError("openNode: managers has to be an array of addresses, such as ['HOST:PORT']")
    return [first, ...others]
  }
  const stop = createSharedAbort()
  let takeHandler = (_handler: TaskHandler): void => undefined
  const handler = new Promise<TaskHandler>((given) => {
    takeHandler = given
  })
  const close = (): void => {
    stop.abort(
      signal?.aborted === true ? signal.reason : new ClusterError('NODE_CLOSED', 'the node was closed; open it again'),
    )
  }
  signal?.throwIfAborted()
  signal?.addEventListener('abort', close)
  let joined = (_node: JoinedNode): void => undefined
  const joining = new Promise<JoinedNode>((given) => {
    joined = given
  })
  const events = createEventStream<NodeAnnouncement>('node', onEvent, ports.clock?.now)
  const networkKeys = createNetworkKeyBoard()
  const closed = runNode({
    directory,
    managers: addresses(),
    ...(typeof managers === 'function' ? { findManagers: () => addresses().map(formatAddress) } : {}),
    token: () => {
      if (token === undefined)
        throw new ClusterError('TOKEN_NEEDED', 'this node has not joined yet; give it a join token')
      return typedCredential('join token', token)
    },
    ...(name === undefined ? {} : { name }),
    secrets: null,
    writeSecretsToDisk: options[dangerouslyWriteSecretsToDisk] === true,
    serveAt: null,
    share: share.map((path) => resolve(path)),
    ...(trust === undefined ? {} : { trust: () => trust }),
    handler,
    announce: events.announce,
    joined,
    onNetworkKeys: networkKeys.take,
    signal: stop.signal,
    ...ports,
  })
    .then((end) => (end === 'evicted' ? 'evicted' : 'closed'))
    .finally(() => {
      signal?.removeEventListener('abort', close)
      events.close()
    })
  const tooEarly = closed.then(() => {
    const reason = asError(stop.signal.reason)
    throw reason.name === 'TimeoutError'
      ? new SwarmError('MANAGER_UNREACHABLE', 'the node has not joined in time; see that a manager runs there', {
          cause: reason,
        })
      : reason
  })
  // Whoever never asks how it ended is not to be ended by it.
  tooEarly.catch(() => undefined)
  const { credentials, evictions, tls } = await Promise.race([joining, tooEarly])
  await Promise.race([firstList(evictions), tooEarly])
  const { nodeId, clusterId } = credentials
  let hasHandler = false
  const end = async (): Promise<void> => {
    close()
    await closed.catch(() => undefined)
  }
  return {
    id: nodeId,
    clusterId,
    tls,
    run: (given) => {
      checkArgument('node.run', 'handler', given, 'a function')
      if (hasHandler) throw new TypeError('node.run: the node has a handler already')
      hasHandler = true
      takeHandler(given as TaskHandler)
    },
    networkKeys: (given = {}) => {
      const { signal: until } = knownOptions('node.networkKeys', given, { signal: 'an AbortSignal?' })
      return networkKeys.read(until === undefined ? stop.signal : AbortSignal.any([stop.signal, until]))
    },
    events: events.read,
    closed,
    close: end,
    [Symbol.asyncDispose]: end,
  }
}
