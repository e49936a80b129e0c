import type { NodePresence } from '@leastwise/swarm'
import { sleepUntilWoken } from '../../system/sleepers.ts'

/** No name in DNS is longer; what a node says may be. */
const MAX_HOST_CHARS = 253

/** Where nodes are connected: to this manager, or to another one, as that one says. */
export interface PresenceBoard {
  /** What is known of a node; undefined if nobody has seen it yet. */
  readonly get: (nodeId: string) => NodePresence | undefined
  /** The name of its machine, as the node says, and when one that is gone was last heard; null for what this manager does not know. */
  readonly seen: (nodeId: string) => { readonly host: string | null; readonly heardAt: number | null }
  /** A node says the name of its machine, and whether it is an engine that runs images, and no programs. */
  readonly named: (nodeId: string, host: string, isEngine?: boolean) => void
  readonly isEngine: (nodeId: string) => boolean
  /** What this manager sees itself, and when it last heard a node that is gone; now unless given. */
  readonly set: (nodeId: string, presence: NodePresence, heardAt?: number) => void
  /** The node is no member any more. */
  readonly forget: (nodeId: string) => void
  /** Those that are connected to this manager. */
  readonly here: () => readonly string[]
  /** What another manager says it has, with the names of their machines; null when it says nothing any more. */
  readonly elsewhere: (managerId: string, nodes: readonly string[] | null, hosts?: readonly string[]) => void
  /** What the other managers say is complete from this instant on; infinite while they cannot be heard. */
  readonly currentFrom: (at: number) => void
  /** False while a node may be connected to another manager without this one knowing. */
  readonly isCurrent: () => boolean
  /** The other manager that says that it has the node; null for none. */
  readonly managerOf: (nodeId: string) => string | null
  /** Has those who watch this one given the same again. */
  readonly repeat: () => void
  /** Gives, and gives again after changes, who is connected here; until the signal fires. */
  readonly watchHere: (options: { readonly signal: AbortSignal }) => AsyncGenerator<readonly string[], void, void>
}

export function createPresenceBoard(now: () => number = Date.now): PresenceBoard {
  const own = new Map<string, NodePresence>()
  const hosts = new Map<string, string>()
  const engines = new Set<string>()
  /** Of those that are gone. */
  const lastHeard = new Map<string, number>()
  /** By manager, the names of the machines of its nodes. */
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
