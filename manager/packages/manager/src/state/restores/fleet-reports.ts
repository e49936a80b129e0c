import { readTypedFields } from '../log/plain-data.ts'

/** The maximum number of nodes that wait for approval after a restore. Further nodes are listed when there is room. */
// Limit: nodes that wait for approval after a restore. Beyond it: further nodes wait for room in the list.
const MAX_WAITING_NODES = 1000
/** A second key blocks the approval, so a third one would say nothing new. */
const MAX_KEYS_PER_NODE = 2
const MAX_REPORTED_REMOVALS = 10_000
/** Only this many lost values are shared with the other managers, for their `status`. */
const MAX_SHARED_VALUES = 1000
/** A request stays for a day, because a node may run only for seconds at a time. */
const REQUEST_LIFETIME_MS = 86_400_000

/** The request of a worker that has a newer certificate than its record, or no record. */
export interface WaitingRequest {
  readonly nodeId: string
  /** Empty for a node without a zone. */
  readonly zone: string
  /** The request for the node's next key, in PEM. An approval admits only this key. */
  readonly csr: string
  /** The serial number in the node's record when the node asked. Empty if there was no record. */
  readonly recorded: string
  /** The serial numbers of the certificate and its issuers, separated by spaces. */
  readonly serials: string
  /** The manager whose intermediate has issued the certificate, or nothing. */
  readonly issuedBy: string
  /** The serial number of the cluster's root when the node asked. */
  readonly root: string
  readonly notAfter: number
  readonly askedAt: number
}

/** A value that a node says it has, and whose secret or grant the log lacks. */
export interface HeldValue {
  readonly nodeId: string
  /** The node's process that has the value. */
  readonly readerId: string
  /** The id of the secret. */
  readonly id: string
  /** The name of the secret, in lower case. */
  readonly name: string
}

/** What nodes have reported to one manager. */
export interface FleetReport {
  /** Absent if no node holds a lost value. */
  readonly held?: readonly HeldValue[]
  readonly waiting: readonly WaitingRequest[]
  /** The ids that a signed list names as removed, and whose report the log could not take. */
  readonly removed: readonly string[]
}

/**
 * What nodes have reported after a restore. It is kept in memory, because nobody has confirmed it, and shared with the
 * other managers.
 */
export interface FleetReports {
  /** @param isCurrent - Says which requests have to stay if the list is full. */
  readonly addWaiting: (request: WaitingRequest, isCurrent: (request: WaitingRequest) => boolean) => void
  readonly dropWaiting: (nodeId: string) => void
  readonly setHeld: (nodeId: string, values: readonly HeldValue[]) => void
  /** The lost values of one node at this manager, or of all connected nodes at all managers. */
  readonly held: (nodeId?: string) => readonly HeldValue[]
  readonly addRemoved: (ids: readonly string[]) => void
  /** The requests at all managers. The log may have outdated some of them. */
  readonly waiting: () => readonly WaitingRequest[]
  /** The removals that were reported to any manager. The log may have some of them by now. */
  readonly removed: () => ReadonlySet<string>
  /** The field `fleet` of this manager's statement of presence. It is absent without reports. */
  readonly shared: () => { readonly fleet?: FleetReport }
  readonly elsewhere: (managerId: string, report: FleetReport | undefined) => void
}

const REQUEST_FIELDS = {
  nodeId: 'string',
  zone: 'string',
  csr: 'string',
  recorded: 'string',
  serials: 'string',
  issuedBy: 'string',
  root: 'string',
  notAfter: 'number',
  askedAt: 'number',
} as const

const HELD_FIELDS = { nodeId: 'string', readerId: 'string', id: 'string', name: 'string' } as const

/** Reads the field `fleet` of another manager's statement. */
export function readFleetReport(statement: unknown): { readonly fleet?: FleetReport } {
  const { fleet } = Object(statement) as Readonly<Record<string, unknown>>
  const { waiting, removed, held } = Object(fleet) as Readonly<Record<string, unknown>>
  if (!Array.isArray(waiting) || !Array.isArray(removed)) return {}
  return {
    fleet: {
      ...(Array.isArray(held) ? { held: held.flatMap((one) => readTypedFields(one, HELD_FIELDS) ?? []) } : {}),
      waiting: waiting.flatMap((one) => readTypedFields(one, REQUEST_FIELDS) ?? []),
      removed: removed.filter((id) => typeof id === 'string'),
    },
  }
}

/**
 * @param onChange - Called when the result of `shared` has changed.
 * @param isHere - Whether a node is connected to this manager.
 */
export function createFleetReports(
  now: () => number,
  onChange: () => void,
  isHere: (nodeId: string) => boolean = () => true,
): FleetReports {
  const waiting = new Map<string, readonly WaitingRequest[]>()
  const removed = new Set<string>()
  const held = new Map<string, readonly HeldValue[]>()
  const others = new Map<string, FleetReport>()
  const isRecent = ({ askedAt }: WaitingRequest): boolean => now() - askedAt < REQUEST_LIFETIME_MS
  /** A node that has moved to another manager reports its values there. */
  const heldHere = (): readonly HeldValue[] => [...held].flatMap(([nodeId, values]) => (isHere(nodeId) ? values : []))
  return {
    addWaiting: (request, isCurrent) => {
      const stays = (one: WaitingRequest): boolean => isRecent(one) && isCurrent(one)
      const earlier = waiting.get(request.nodeId)?.filter(stays)
      if (earlier === undefined && waiting.size >= MAX_WAITING_NODES) {
        for (const [nodeId, requests] of waiting) if (!requests.some(stays)) waiting.delete(nodeId)
        if (waiting.size >= MAX_WAITING_NODES) return
      }
      if (earlier?.length === MAX_KEYS_PER_NODE || earlier?.some(({ csr }) => csr === request.csr) === true) return
      waiting.set(request.nodeId, [...(earlier ?? []), request])
      onChange()
    },
    dropWaiting: (nodeId) => {
      if (waiting.delete(nodeId)) onChange()
    },
    setHeld: (nodeId, values) => {
      if (values.length > 0) held.set(nodeId, values)
      if (values.length > 0 || held.delete(nodeId)) onChange()
    },
    held: (nodeId) =>
      nodeId === undefined
        ? [heldHere(), ...[...others.values()].map((one) => one.held ?? [])].flat()
        : (held.get(nodeId) ?? []),
    addRemoved: (ids) => {
      const before = removed.size
      for (const id of ids) if (removed.size < MAX_REPORTED_REMOVALS) removed.add(id)
      if (removed.size > before) onChange()
    },
    waiting: () => [...waiting.values(), ...[...others.values()].map((one) => one.waiting)].flat().filter(isRecent),
    removed: () => new Set([...removed, ...[...others.values()].flatMap((one) => one.removed)]),
    shared: () => {
      const fleet = { waiting: [...waiting.values()].flat().filter(isRecent), removed: [...removed] }
      const values = heldHere().slice(0, MAX_SHARED_VALUES)
      if (values.length > 0) return { fleet: { ...fleet, held: values } }
      return fleet.waiting.length + fleet.removed.length === 0 ? {} : { fleet }
    },
    elsewhere: (managerId, report) => {
      if (report === undefined) others.delete(managerId)
      else others.set(managerId, report)
    },
  }
}
