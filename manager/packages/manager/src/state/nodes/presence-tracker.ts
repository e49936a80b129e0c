import { isDeepStrictEqual } from 'node:util'
import { createNotifier } from '@leastwise/base'
import { formatAbilities, type NodeAbilities } from '@leastwise/contract'
import { createTrigger, type Trigger } from '@leastwise/membership/renewal/trigger.ts'
import type { NodePresence } from '@leastwise/swarm'
import { createFleetReports, type FleetReport, type FleetReports } from '../restores/fleet-reports.ts'
import { type GroupedNodeAbilities, readGroupedNodeAbilities } from './shared-abilities.ts'

/** The maximum length of a DNS name. A longer host name that a node reports is cut to this length. */
const MAX_HOST_CHARS = 253

/** A node's host name and the time of the last contact with it. A field is null if the manager does not know it. */
export interface LastNodeContact {
  /** The host name that the node reported. It is not verified, and may be any string. */
  readonly host: string | null
  /** The time of the last contact with the node; null while the node is connected. */
  readonly heardAt: number | null
  /** Present if the node was an agent without functions in its last session. */
  readonly takesNoTasks?: true
}

/** Another manager's report of the nodes that are connected to it. */
export interface PresenceReport {
  readonly nodes: readonly string[]
  /** The host names of the nodes, in the order of `nodes`. */
  readonly hosts?: readonly string[]
  /** What the nodes can run. */
  readonly abilities?: GroupedNodeAbilities
  readonly version?: string
  readonly fleet?: FleetReport
}

/** Tracks where nodes are connected: to this manager, or to another manager that reports its connected nodes. */
export interface PresenceTracker {
  /** When this manager began to observe connections. */
  readonly startedAt: number
  /** The `pollMs` of the host's store. A node may be connected to another replica for this long before it is known here. */
  readonly lagMs?: number
  /** What nodes have reported after a restore, to this manager and to the others. */
  readonly fleet: FleetReports
  /** Returns the node's connection state; undefined if no manager has seen the node yet. */
  readonly get: (nodeId: string) => NodePresence | undefined
  readonly seen: (nodeId: string) => LastNodeContact
  /**
   * Restores a node's host name and time of last contact, for example after a restart of the manager. The node's
   * connection state stays unknown.
   */
  readonly recall: (nodeId: string, sighting: LastNodeContact) => void
  /**
   * Resolves when a host name or a time of last contact may have changed since the previous call resolved. Only one
   * caller may use this function.
   */
  readonly untilSighting: Trigger['wake']
  /** Records a node's host name. */
  readonly named: (nodeId: string, host: string) => void
  /** Records what a node can run, according to the node's report to this manager. */
  readonly described: (nodeId: string, abilities: NodeAbilities) => void
  /**
   * Returns what a node can run; null if that is not known. For a disconnected node, the result is the last known
   * value.
   */
  readonly abilitiesOf: (nodeId: string) => NodeAbilities | null
  /** Resolves when the signal fires, or when the connection state or the abilities of any node may have changed. */
  readonly untilChange: (signal: AbortSignal) => Promise<void>
  /**
   * Calls the listener with each node whose connection state or abilities may have changed. Null means that any node
   * may wrongly appear as disconnected for a while, because another manager or the log has failed.
   */
  readonly onChange: (listener: (nodeId: string | null) => void) => void
  /**
   * Records a connection state that this manager has observed. `heardAt` is the time of the last contact with a
   * disconnected node; the default is now.
   */
  readonly set: (nodeId: string, presence: NodePresence, heardAt?: number) => void
  /** Forgets a node that is no longer a member. */
  readonly forget: (nodeId: string) => void
  /** The nodes that are connected to this manager. */
  readonly here: () => readonly string[]
  /** Records the report of another manager. Null means that this other manager no longer reports. */
  readonly elsewhere: (managerId: string, report: PresenceReport | null) => void
  /** The version of another manager. Null if that manager's current report has no version. */
  readonly versionOf: (managerId: string) => string | null
  /**
   * Sets the time from which this manager has complete reports of the nodes that are connected to other managers. Pass
   * `Infinity` while those reports cannot be received.
   */
  readonly currentFrom: (at: number) => void
  /** Returns false while this manager may not know all nodes that are connected to other managers. */
  readonly isCurrent: () => boolean
  /** The other manager that reports the node as connected, or null. */
  readonly managerOf: (nodeId: string) => string | null
  /** Whether this manager has a current report from the given other manager. */
  readonly isReporting: (managerId: string) => boolean
  /** Makes each `watchHere` generator yield the current list of connected nodes again. */
  readonly repeat: () => void
  /** Yields the nodes that are connected to this manager, at once and after each change, until the signal fires. */
  readonly watchHere: (options: { readonly signal: AbortSignal }) => AsyncGenerator<readonly string[], void, void>
}

function findHost(reports: Iterable<ReadonlyMap<string, string>>, nodeId: string): string | null {
  for (const nodes of reports) {
    const host = nodes.get(nodeId) ?? ''
    if (host !== '') return host
  }
  return null
}

/**
 * Creates the tracker for the connection states of nodes.
 *
 * @param isMember - Whether a node is a cluster member. Host names and times of last contact are kept only for members,
 * because another manager may still report a removed node.
 */
export function createPresenceTracker(
  now: () => number = Date.now,
  isMember: (nodeId: string) => boolean = () => true,
): PresenceTracker {
  const own = new Map<string, NodePresence>()
  const hosts = new Map<string, string>()
  const abilities = new Map<string, NodeAbilities>()
  /** For each other manager, the abilities of its nodes. */
  const abilitiesElsewhere = new Map<string, ReadonlyMap<string, NodeAbilities>>()
  /** The time of the last contact with each disconnected node. */
  const lastHeard = new Map<string, number>()
  /** For each other manager, the host names of its nodes. */
  const others = new Map<string, ReadonlyMap<string, string>>()
  const takingNoTasks = new Set<string>()
  const versions = new Map<string, string>()
  const sighted = createTrigger()
  const changedHere = createNotifier()
  const changedAnywhere = createNotifier()
  const listeners: ((nodeId: string | null) => void)[] = []
  const notify = (nodeId: string | null): void => {
    for (const listener of listeners) listener(nodeId)
  }
  let changes = 0
  let currentFrom = 0
  const tell = (): void => {
    changes += 1
    sighted.request()
    changedHere.notify()
    changedAnywhere.notify()
  }
  const here = (): readonly string[] =>
    [...own].flatMap(([nodeId, presence]) => (presence === 'ready' ? [nodeId] : [])).sort()
  const managerOf = (nodeId: string): string | null => {
    for (const [managerId, nodes] of others) if (nodes.has(nodeId)) return managerId
    return null
  }
  const get = (nodeId: string): NodePresence | undefined =>
    own.get(nodeId) === 'ready' || managerOf(nodeId) !== null ? 'ready' : own.get(nodeId)
  const noteKind = (nodeId: string, { isAgent, handlers }: NodeAbilities): void => {
    if (isAgent === true && (handlers ?? []).length === 0 && isMember(nodeId)) takingNoTasks.add(nodeId)
    else takingNoTasks.delete(nodeId)
  }
  const recall = (nodeId: string, { host, heardAt, takesNoTasks }: LastNodeContact): void => {
    if (!isMember(nodeId)) return
    if (takesNoTasks === true) takingNoTasks.add(nodeId)
    if (host !== null) hosts.set(nodeId, host)
    if (heardAt !== null) lastHeard.set(nodeId, heardAt)
  }
  const fleet = createFleetReports(now, tell, (nodeId) => own.get(nodeId) === 'ready')
  return {
    startedAt: now(),
    fleet,
    managerOf,
    isReporting: (managerId) => others.has(managerId),
    recall,
    untilSighting: sighted.wake,
    versionOf: (managerId) => versions.get(managerId) ?? null,
    get,
    currentFrom: (at) => {
      currentFrom = at
      notify(null)
    },
    isCurrent: () => now() >= currentFrom,
    described: (nodeId, given) => {
      const known = abilities.get(nodeId)
      if (!isMember(nodeId) || (known !== undefined && formatAbilities(known) === formatAbilities(given))) return
      abilities.set(nodeId, given)
      noteKind(nodeId, given)
      tell()
      notify(nodeId)
    },
    abilitiesOf: (nodeId) => {
      const managerId = own.get(nodeId) === 'ready' ? null : managerOf(nodeId)
      return (managerId === null ? abilities : abilitiesElsewhere.get(managerId))?.get(nodeId) ?? null
    },
    onChange: (listener) => {
      listeners.push(listener)
    },
    untilChange: async (signal) => {
      await changedAnywhere.wait(signal)
    },
    seen: (nodeId) => ({
      host: (own.get(nodeId) === 'ready' ? null : findHost(others.values(), nodeId)) ?? hosts.get(nodeId) ?? null,
      heardAt: get(nodeId) === 'ready' ? null : (lastHeard.get(nodeId) ?? null),
      ...(takingNoTasks.has(nodeId) ? { takesNoTasks: true } : {}),
    }),
    named: (nodeId, given) => {
      if (!isMember(nodeId)) return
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
      notify(nodeId)
    },
    forget: (nodeId) => {
      for (const known of [hosts, takingNoTasks, abilities, lastHeard]) known.delete(nodeId)
      fleet.setHeld(nodeId, [])
      if (own.delete(nodeId)) tell()
      else sighted.request()
      notify(nodeId)
    },
    here,
    repeat: tell,
    elsewhere: (managerId, report) => {
      fleet.elsewhere(managerId, report?.fleet)
      const [nodesBefore, abilitiesBefore] = [others.get(managerId), abilitiesElsewhere.get(managerId)]
      const hostAt = (at: number): string => report?.hosts?.[at]?.slice(0, MAX_HOST_CHARS) ?? ''
      const nodes = new Map(report?.nodes.map((nodeId, at) => [nodeId, hostAt(at)]))
      for (const [nodeId, host] of others.get(managerId) ?? [])
        if (!nodes.has(nodeId) && own.get(nodeId) !== 'ready') {
          recall(nodeId, { host: host === '' ? null : host, heardAt: now() })
          // The node's session with the other manager was newer than the last session that this manager knows. So the
          // abilities that this manager has stored may be outdated, and are dropped.
          abilities.delete(nodeId)
        }
      if (report === null) abilitiesElsewhere.delete(managerId)
      else abilitiesElsewhere.set(managerId, readGroupedNodeAbilities(report.nodes, report.abilities))
      if (report === null) others.delete(managerId)
      else others.set(managerId, nodes)
      if (report?.version === undefined) versions.delete(managerId)
      else versions.set(managerId, report.version)
      sighted.request()
      changedAnywhere.notify()
      const abilitiesNow = abilitiesElsewhere.get(managerId)
      for (const [id, reported] of abilitiesNow ?? []) if (own.get(id) !== 'ready') noteKind(id, reported)
      for (const id of new Set([...(nodesBefore?.keys() ?? []), ...nodes.keys()]))
        if (
          nodesBefore?.has(id) !== nodes.has(id) ||
          !isDeepStrictEqual(abilitiesBefore?.get(id), abilitiesNow?.get(id))
        )
          notify(id)
      if (report === null && nodesBefore !== undefined) notify(null)
    },
    watchHere: async function* ({ signal }) {
      while (!signal.aborted) {
        const seen = changes
        yield here()
        if (changes === seen) await changedHere.wait(signal)
      }
    },
  }
}
