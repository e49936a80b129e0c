import {
  authorityEvents,
  clusterAuthority,
  evictionBook,
  evictionBookEvents,
  membership,
  membershipEvents,
  nodeOf,
  operatorEvents,
  operators,
  recoveries,
  recoveryEvents,
} from '@leastwise/identity'
import { catalogueHistory, secretCatalogue } from '@leastwise/secrets'
import { tokenRegistry } from '@leastwise/tokens'
import { ClusterError } from '../../errors.ts'
import { valuesOf } from '../../storage/shared-map.ts'
import {
  type ClusterCommand,
  type ClusterEvent,
  type ClusterState,
  type Commands,
  type CommandTo,
  type EventOf,
  type Events,
  type Name,
  RECEIPTS_GENERATION,
  type States,
} from './cluster-state.ts'
import { decideMembership, decideOperators } from './decide-membership.ts'
import { generationOf } from './event-kinds.ts'
import { grantOrders } from './note-grants.ts'
import { hostEvents, hostStates } from './parts/host-state.ts'
import { issuerEvents, issuerList } from './parts/issuer-list.ts'
import { type ListedManager, managerEvents, managerList } from './parts/manager-list.ts'
import { networkRing, networkRingEvents } from './parts/network-ring.ts'
import { afterTaskEvent, receiptBook, receiptEvents } from './parts/receipt-book.ts'
import { taskEvents, taskList, tasksOn } from './parts/task-list.ts'
import { clusterTrustDomain, trustDomainEvents } from './parts/trust-domain.ts'
import { checkRoom, storedBytesOf } from './stored-size.ts'

/** The parts of the state, in the order of a snapshot. `history` returns the fewest events that lead to a state. */
const PARTS: {
  readonly [Part in Name]: {
    readonly initial: States[Part]
    readonly decide: (state: States[Part], command: Commands[Part]) => readonly Events[Part][]
    readonly evolve: (state: States[Part], event: Events[Part]) => States[Part]
    readonly history: (state: States[Part]) => Iterable<Events[Part]>
  }
} = {
  authority: { ...clusterAuthority, history: authorityEvents },
  // A snapshot stores this state as a whole, not as events.
  tokens: { ...tokenRegistry, history: () => [] },
  membership: { ...membership, history: membershipEvents },
  operators: { ...operators, history: operatorEvents },
  evictions: { ...evictionBook, history: evictionBookEvents },
  secrets: { ...secretCatalogue, history: catalogueHistory },
  tasks: { ...taskList, history: taskEvents },
  managers: { ...managerList, history: managerEvents },
  issuers: { ...issuerList, history: issuerEvents },
  spiffe: { ...clusterTrustDomain, history: trustDomainEvents },
  recoveries: { ...recoveries, history: recoveryEvents },
  networkKeys: { ...networkRing, history: networkRingEvents },
  host: { ...hostStates, history: hostEvents },
  receipts: { ...receiptBook, history: receiptEvents },
}
const NAMES = Object.keys(PARTS) as readonly Name[]

export const emptyCluster: ClusterState = {
  ...(Object.fromEntries(NAMES.map((part) => [part, PARTS[part].initial])) as unknown as States),
  storedBytes: 0,
  lastDrop: null,
}

const decidePart = <Part extends Name>(state: States, { part, command }: CommandTo<Part>): readonly EventOf<Part>[] =>
  PARTS[part].decide(state[part], command).map((event): EventOf<Part> => ({ part, event }))

/** Returns a manager that cannot read this generation of events, or null. */
const olderManager = ({ managers }: Pick<States, 'managers'>, generation: number): [string, ListedManager] | null =>
  [...managers].find(([, { reads }]) => reads < generation) ?? null

function decideOne(state: ClusterState, order: ClusterCommand): readonly ClusterEvent[] {
  // Release 0.1 cannot read receipts. They are skipped, so that no command is refused because of them.
  if (order.part === 'receipts' && olderManager(state, RECEIPTS_GENERATION) !== null) return []
  if (order.part === 'membership') return decideMembership(state, order.command, order.now ?? 0)
  if (order.part === 'operators') return decideOperators(state, order.command)
  if (order.part !== 'secrets' || order.command.type !== 'grant') return decidePart(state, order)
  // The zone of a grant always comes from the node's record, never from the caller.
  const { zone: _, ...command } = order.command
  const zone = nodeOf(state.membership, command.nodeId)?.zone
  return decidePart(state, { ...order, command: zone === undefined ? command : { ...command, zone } })
}

const evolvePart = <Part extends Name>(state: ClusterState, { part, event }: EventOf<Part>): ClusterState => ({
  ...state,
  [part]: PARTS[part].evolve(state[part], event),
})

/** Caches the state that `decide` computed for each event, so that `evolve` can reuse it. */
const decided = new WeakMap<ClusterEvent, { readonly before: ClusterState; readonly after: ClusterState }>()

export function evolve(before: ClusterState, change: ClusterEvent): ClusterState {
  const known = decided.get(change)
  return known?.before === before ? known.after : evolveAnew(before, change)
}

function evolveAnew(before: ClusterState, change: ClusterEvent): ClusterState {
  const more = storedBytesOf(before, change)
  const state = more === 0 ? before : { ...before, storedBytes: before.storedBytes + more }
  if (change.part === 'tokens-kept') return { ...state, tokens: change.state }
  const after = evolvePart(state, change)
  if (change.event.type === 'secret-removed' || change.event.type === 'version-retired')
    return { ...after, lastDrop: change }
  if (change.part !== 'tasks') return after
  const ofNode = (): readonly string[] =>
    change.event.type === 'node-forgotten'
      ? [...valuesOf(tasksOn(before.tasks, change.event.nodeId))].map(({ id }) => id)
      : []
  const receipts = afterTaskEvent(state.receipts, change.event, ofNode)
  if (change.event.type !== 'node-forgotten') return receipts === state.receipts ? after : { ...after, receipts }
  // One event stands for all tasks of a node. An entry that named each task could be too large for the log.
  const release = { type: 'release-node', nodeId: change.event.nodeId } as const
  return {
    ...after,
    receipts,
    secrets: secretCatalogue.decide(state.secrets, release).reduce(secretCatalogue.evolve, state.secrets),
  }
}

/**
 * Refuses events that a manager of the cluster could not read. Release 0.1 loses its state when it skips an event that
 * it does not know.
 *
 * @throws {@link ClusterError} `MANAGER_TOO_OLD`
 */
function checkManagers(state: ClusterState, events: readonly ClusterEvent[]): void {
  const older = olderManager(
    state,
    events.reduce((most, event) => Math.max(most, generationOf(event)), 1),
  )
  if (older === null) return
  const [nodeId, { address }] = older
  throw new ClusterError(
    'MANAGER_TOO_OLD',
    `the manager ${nodeId} at ${address} runs an older release, which does not know this; update it, or remove it with node rm`,
  )
}

/** Decides the commands in order, each on the state that the previous ones produced. All succeed, or none does. */
export function decide(state: ClusterState, orders: readonly ClusterCommand[]): readonly ClusterEvent[] {
  const events: ClusterEvent[] = []
  let current = state
  const take = (order: ClusterCommand): readonly ClusterEvent[] => {
    const made = decideOne(current, order)
    for (const event of made) {
      const after = evolveAnew(current, event)
      decided.set(event, { before: current, after })
      current = after
      events.push(event)
    }
    return made
  }
  for (const order of orders) {
    const made = take(order)
    for (const noted of grantOrders(current, made)) take(noted)
  }
  checkRoom(state, current)
  checkManagers(current, events)
  return events
}

/**
 * Yields the fewest events that lead to `state`. A snapshot holds these events. Events are the only durable format of
 * the cluster, so a package may change the shape of its state without making old snapshots unreadable.
 */
export function* historyOf(state: ClusterState): Generator<ClusterEvent, void, void> {
  for (const part of NAMES) {
    if (part === 'tokens') yield { part: 'tokens-kept', state: state.tokens }
    yield* historyOfPart(state, part)
  }
}

function* historyOfPart<Part extends Name>(state: States, part: Part): Generator<EventOf<Part>, void, void> {
  for (const event of PARTS[part].history(state[part])) yield { part, event }
}
