import type { MetadataSource } from '@leastwise/trust'
import type { NodeEvent } from '../contract/events.ts'
import { isFingerprint } from '../system/key-fingerprint.ts'
import { knownOptions } from '../system/options.ts'
import type { dangerouslyWriteSecretsToDisk } from './secrets/disk-mount.ts'
import type { NodeTrust } from './trust/node-trust.ts'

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

/** Printable, and no longer than a name in DNS. */
const NAME = /^\P{C}{1,253}$/u

const isSource = (source: Partial<MetadataSource> | null): boolean => typeof source?.fetch === 'function'

/** JavaScript may give anything, and a node that has joined by then would have spent its token. */
const isTrust = (trust: Partial<NodeTrust> | null): boolean => {
  const { root, memory, source } = trust ?? {}
  const isRoot = root instanceof Uint8Array || (typeof root === 'string' && isFingerprint(root))
  return isRoot && typeof memory?.load === 'function' && (source === undefined || isSource(source))
}

/** Validates the names and types of the options that a program passes to `openNode`, and returns them. */
export function validateNodeOptions(options: NodeOptions): NodeOptions {
  const { name, trust } = knownOptions('openNode', options, OPTIONS)
  if (name !== undefined && !NAME.test(name)) throw new TypeError('openNode: name has 1 to 253 printable characters')
  if (trust !== undefined && !isTrust(trust))
    throw new TypeError('openNode: trust has to be { root, ...systemTrust({ file, source }) }')
  return options
}
