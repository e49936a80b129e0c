import type { NodePresence } from '@leastwise/swarm'
import { sleepUntilWoken } from '../../system/sleepers.ts'

/** The longest DNS name. A node may report a longer name. */
const MAX_HOST_CHARS = 253

/** Tracks where nodes are connected: to this manager, or to another manager that reports them. */
export interface PresenceBoard {
  /** The node's presence; undefined if no manager has seen the node yet. */
  readonly get: (nodeId: string) => NodePresence | undefined
  /**
   * The host name that the node reported, and, for a disconnected node, when it was last heard. A field is null if this
   * manager does not know it.
   */
  readonly seen: (nodeId: string) => { readonly host: string | null; readonly heardAt: number | null }
  /** Records a node's host name, and whether it is a Docker engine, which runs images and not programs. */
  readonly named: (nodeId: string, host: string, isEngine?: boolean) => void
  readonly isEngine: (nodeId: string) => boolean
  /**
   * Records a presence that this manager observed. `heardAt` is when a disconnected node was last heard; the default is
   * now.
   */
  readonly set: (nodeId: string, presence: NodePresence, heardAt?: number) => void
  /** Forgets a node that is no longer a member. */
  readonly forget: (nodeId: string) => void
  /** The nodes that are connected to this manager. */
  readonly here: () => readonly string[]
  /** Records the nodes that another manager reports, with their host names. Null means that it no longer reports. */
  readonly elsewhere: (managerId: string, nodes: readonly string[] | null, hosts?: readonly string[]) => void
  /**
   * Sets the time from which the reports of the other managers are complete. It is infinite while their reports cannot
   * be received.
   */
  readonly currentFrom: (at: number) => void
  /** False while a node may be connected to another manager without this one knowing. */
  readonly isCurrent: () => boolean
  /** The other manager that reports the node as connected, or null. */
  readonly managerOf: (nodeId: string) => string | null
  /** Makes each `watchHere` yield the current list again. */
  readonly repeat: () => void
  /** Yields the nodes that are connected to this manager, at once and after each change, until the signal fires. */
  readonly watchHere: (options: { readonly signal: AbortSignal }) => AsyncGenerator<readonly string[], void, void>
}

export function createPresenceBoard(now: () => number = Date.now): PresenceBoard {
  const own = new Map<string, NodePresence>()
  const hosts = new Map<string, string>()
  const engines = new Set<string>()
  /** When each disconnected node was last heard. */
  const lastHeard = new Map<string, number>()
  /** For each other manager, the host names of its nodes. */
  const others = new Map<string, ReadonlyMap<string, string>>()
  const sleepers = new Set<() => void>()
  let changes = 0
  let currentFrom = 0
  const tell = (): void => {
    changes += 1
    for (const wake of [...sleepers]) wake()
  }
  const here = (): readonly string[] =>
    [...own].flatMap(([nodeId, presence]) => (presence === 'ready' ? [nodeId] : [])).sort()
  const managerOf = (nodeId: string): string | null => {
    for (const [managerId, nodes] of others) if (nodes.has(nodeId)) return managerId
    return null
  }
  const hostElsewhere = (nodeId: string): string | null => {
    for (const nodes of others.values()) {
      const host = nodes.get(nodeId) ?? ''
      if (host !== '') return host
    }
    return null
  }
  const get = (nodeId: string): NodePresence | undefined =>
    own.get(nodeId) === 'ready' || managerOf(nodeId) !== null ? 'ready' : own.get(nodeId)
  return {
    managerOf,
    get,
    currentFrom: (at) => {
      currentFrom = at
    },
    isCurrent: () => now() >= currentFrom,
    isEngine: (nodeId) => engines.has(nodeId),
    seen: (nodeId) => ({
      host: hosts.get(nodeId) ?? hostElsewhere(nodeId),
      heardAt: managerOf(nodeId) !== null ? null : (lastHeard.get(nodeId) ?? null),
    }),
    named: (nodeId, given, isEngine = false) => {
      if (isEngine) engines.add(nodeId)
      else engines.delete(nodeId)
      const host = given.slice(0, MAX_HOST_CHARS)
      if (hosts.get(nodeId) === host) return
      hosts.set(nodeId, host)
      tell()
    },
    set: (nodeId, presence, heardAt = now()) => {
      own.set(nodeId, presence)
      if (presence === 'ready') lastHeard.delete(nodeId)
      else lastHeard.set(nodeId, heardAt)
      tell()
    },
    forget: (nodeId) => {
      hosts.delete(nodeId)
      engines.delete(nodeId)
      lastHeard.delete(nodeId)
      if (own.delete(nodeId)) tell()
    },
    here,
    repeat: tell,
    elsewhere: (managerId, nodes, names = []) => {
      if (nodes === null) others.delete(managerId)
      else others.set(managerId, new Map(nodes.map((nodeId, at) => [nodeId, names[at] ?? ''])))
    },
    watchHere: async function* ({ signal }) {
      while (!signal.aborted) {
        const seen = changes
        yield here()
        if (changes === seen) await sleepUntilWoken(sleepers, signal)
      }
    },
  }
}
