import { resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import {
  type Agent,
  type AnyNodeOptions,
  type OpenCall,
  type openAgent,
  openAgentWithDependencies,
  validateNodeOptions,
} from '@leastwise/agent'
import { joinSignals } from '@leastwise/base'
import {
  ClusterError,
  checkArgument,
  copyOpenOptions,
  createSharedAbortController,
  validateOptions,
} from '@leastwise/contract'
import type { Node } from '@leastwise/runner/open-node'
import { retryUntilDirectoryFree } from '@leastwise/storage/directory/wait-for-directory.ts'
import type { openManager, openNode } from '../opening.ts'
import type { InMemoryManagerStorage } from './memory-manager.ts'
import { createMemoryNetwork, type NodeConnections, refuseStreams } from './memory-network.ts'
import {
  createEmptyInMemoryNodeState,
  type InMemoryNodeState,
  openInMemoryNodeStorage,
  openTestbedPrograms,
} from './memory-node.ts'
import { createSourceCallTracker, type SourceCallTracker } from './source-calls.ts'
import { createTestClock, keepProcessAlive } from './test-clock.ts'
import { backUpInMemoryManager, createManagerOpener } from './testbed-managers.ts'

/**
 * Managers and nodes for testing a program in this process. Use {@link Testbed.openManager} and
 * {@link Testbed.openNode} in place of the functions from `leastwise`. The testbed's managers and nodes use the same
 * logic as real ones, but keep their state in memory and do not use the network. A manager or node that is reopened
 * with the same `directory` keeps its state.
 *
 * `task.spawn` runs real programs, as the user of the test. `node.tls` and `manager.tls` use the machine's clock, so
 * use them before {@link Testbed.advance}.
 *
 * `advance` ends the waits of managers and nodes: `readyWithinMs`, `lostAfterMs`, grace periods, the timeouts of a
 * rotation, and the polling of sources. A long `advance` takes larger and larger steps, so a periodic timer fires less
 * often than in real time. `sleep` always ends exactly at its due time. Real programs of tasks use the machine's clock.
 * Before `advance` moves the clock, it gives `readyWithinMs` and each step of `secrets.rotate` two seconds of real time.
 *
 * Options of `openManager` in a testbed:
 *
 * - `directory`: used only as a name. The same name opens the same manager again.
 * - `listen`, `advertise`: nodes find the manager by the port.
 * - `log`, `operatorListen`, `maxConnections`, `maxConnectionsPerAddress`: validated, and without effect.
 * - `managers`, `token`: refused, because a cluster in a testbed has one manager.
 * - all others: as with a real manager; `root` and `sources` use the real file, HSM or service.
 */
export interface Testbed extends AsyncDisposable {
  readonly openManager: typeof openManager
  readonly openNode: typeof openNode
  /** Use it in place of `openAgent` from `leastwise/agent`. It refuses the option `connect`. */
  readonly openAgent: typeof openAgent
  /** The testbed's time, in epoch milliseconds. It also advances in real time. */
  readonly now: () => number
  /** Waits on the testbed's clock. Pass this function to a program that sleeps between its jobs. */
  readonly sleep: (ms: number, options?: { readonly signal?: AbortSignal }) => Promise<void>
  /**
   * Moves the clock forward. While the clock moves, each `sleep` ends at its due time, certificates are renewed, and
   * root rotations continue. The timers of managers and nodes fire in order.
   */
  readonly advance: (ms: number) => Promise<void>
  /**
   * Cuts a node's connections to its manager, until the returned function is called. Its tasks keep running. The node
   * then reconnects within a few seconds on this clock.
   */
  readonly disconnect: (node: Pick<Node, 'id'>) => () => void
  /**
   * Copies the state of the manager in `directory`. The returned function restores that copy, as `restoreManager` does
   * with a backup, and can be called several times. The manager must be closed during both calls.
   *
   * @throws ClusterError `ALREADY_RUNNING` if the manager is open.
   */
  readonly backUp: (directory: string) => Promise<() => Promise<void>>
  /**
   * Closes all managers and nodes of the testbed. Their tasks get no grace period. Nothing can be opened afterwards.
   */
  readonly close: () => Promise<void>
}

/**
 * How long `advance` waits for a node's renewal. The wait is limited because the node may have no reachable manager.
 */
const RENEWAL_TIMEOUT_MS = 2000

/** Returns a function that locks a name, so that each manager or node is open only once. */
function createNameLock(): (name: string) => () => void {
  const taken = new Set<string>()
  return (name) => {
    if (taken.has(name)) throw new ClusterError('ALREADY_RUNNING', `${name} is open already; close it first`)
    taken.add(name)
    return () => {
      taken.delete(name)
    }
  }
}

/**
 * Wraps `openLink` so that requests for task identities are tracked. `advance` can then wait for the renewal of a
 * task's JWT or certificate.
 */
const withIdentityRequestTracking =
  (openLink: NodeConnections['openLink'], { track }: SourceCallTracker): NodeConnections['openLink'] =>
  (address, trust) => {
    const link = openLink(address, trust)
    const { taskIdentities: tasks, serviceIdentities: services } = link
    if (tasks === undefined || services === undefined) return link
    return {
      ...link,
      taskIdentities: { issue: async (...given) => await track('identity', () => tasks.issue(...given)) },
      serviceIdentities: {
        ...services,
        issue: async (...given) => await track('identity', () => services.issue(...given)),
      },
    }
  }

/** Closes all managers or nodes, including those that are still opening. */
async function closeAll(openings: Iterable<Promise<{ readonly close: () => Promise<void> }>>): Promise<void> {
  await Promise.all(
    [...openings].map(async (opening) => {
      const opened = await opening.catch(() => null)
      await opened?.close()
    }),
  )
}

/**
 * Creates an empty testbed. Nodes and managers of different testbeds cannot reach each other.
 *
 * @example
 * ```ts
 * import { createTestbed } from 'leastwise/testing'
 *
 * const bed = createTestbed() // its openManager and openNode replace those of `leastwise`
 * const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
 * const { token } = await manager.tokens.create({ role: 'worker' })
 * const node = await bed.openNode({ directory: 'node', managers: [manager.address], token })
 * node.run(() => ({ message: 'done' }))
 *
 * const restore = bed.disconnect(node) // cuts its connections to the manager
 * const task = await manager.tasks.create({ nodeId: node.id, spec: {} })
 * const lost = assert.rejects(manager.tasks.ended(task.id, { lostAfterMs: 3_600_000 }), { code: 'NODE_LOST' })
 * await bed.advance(2 * 3_600_000)
 * await lost
 *
 * restore()
 * await bed.advance(60_000) // the node connects again
 * assert.equal((await manager.tasks.ended(task.id)).message, 'done')
 * await bed.close()
 * ```
 */
export function createTestbed(): Testbed {
  const clock = createTestClock()
  const network = createMemoryNetwork()
  const sourceCalls = createSourceCallTracker()
  const take = createNameLock()
  const rotations = new Set<() => Promise<void>>()
  const managers = new Map<string, InMemoryManagerStorage>()
  const startManager = createManagerOpener({ managers, clock, network, sourceCalls, rotations, take })
  const settle = async (): Promise<void> => {
    await sourceCalls.settled()
    for (const catchUp of rotations) await catchUp()
  }
  const nodes = new Map<string, { readonly memory: InMemoryNodeState; readonly connections: NodeConnections }>()
  /** The connections of each node, by node id. */
  const connectionsOf = new Map<string, NodeConnections>()
  /** The time of the next certificate renewal of each open node. */
  const renewals = new Map<string, number>()
  const over = createSharedAbortController()
  const openings = { managers: new Set<Promise<Pick<Node, 'close'>>>(), nodes: new Set<Promise<Agent>>() }

  const openManagerHere: typeof openManager = async (options) => {
    over.signal.throwIfAborted()
    const opening = startManager(copyOpenOptions(options))
    openings.managers.add(opening)
    return await opening
  }

  const openNodeHere = async (call: OpenCall, options: AnyNodeOptions): Promise<Agent> => {
    over.signal.throwIfAborted()
    const { containers, directory, signal = over.signal } = validateNodeOptions(call, options)
    if (options.connect !== undefined) refuseStreams()
    if (containers !== undefined)
      throw new ClusterError('USAGE', 'a testbed has no container engine; leave the option containers out')
    const path = resolve(directory)
    const { memory, connections } = nodes.get(path) ?? {
      memory: createEmptyInMemoryNodeState(),
      connections: network.connectNode(),
    }
    nodes.set(path, { memory, connections })
    const opening = openAgentWithDependencies(
      call,
      {
        ...options,
        // The joined signal needs no disposal, because it aborts when the testbed closes.
        signal: joinSignals(signal, over.signal).signal,
        onEvent: (event) => {
          if (event.event === 'renewal-scheduled') renewals.set(path, event.when)
          // `advance` does not wait for a failed renewal. The node cannot reach a manager, and retries by itself.
          if (event.event === 'renewal-failed') renewals.delete(path)
          if (event.event === 'identity-lost') renewals.delete(path)
          if (event.event === 'joined') connectionsOf.set(event.nodeId, connections)
          options.onEvent?.(event)
        },
      },
      {
        clock,
        openLink: withIdentityRequestTracking(connections.openLink, sourceCalls),
        kill: over.signal,
        ...(call === 'openNode' ? { openPrograms: openTestbedPrograms } : {}),
        openStorage: async (settings) => {
          const leave = await retryUntilDirectoryFree(settings, () => take(`the node in ${path}`))
          const free = (): void => {
            renewals.delete(path)
            leave()
          }
          try {
            const storage = await openInMemoryNodeStorage(memory, settings)
            return {
              ...storage,
              close: async (end) => {
                await storage.close(end).finally(free)
              },
            }
          } catch (error) {
            free()
            throw error
          }
        },
      },
    )
    openings.nodes.add(opening)
    const node = await opening
    connectionsOf.set(node.id, connections)
    const plain = { ...node }
    const closeNode = async (): Promise<void> => {
      await keepProcessAlive(plain.close())
    }
    const leave = async (): Promise<void> => {
      await keepProcessAlive(plain.leave())
    }
    // Closed nodes are dropped from the set, because a test may open thousands of nodes, one after the other.
    const forget = (): void => {
      openings.nodes.delete(opening)
    }
    node.closed.then(forget, forget)
    return Object.assign(node, { leave, close: closeNode, [Symbol.asyncDispose]: closeNode })
  }

  const close = async (): Promise<void> => {
    over.abort(new ClusterError('INTERNAL', 'the testbed was closed'))
    await closeAll(openings.nodes)
    await closeAll(openings.managers)
  }

  return {
    openManager: openManagerHere,
    openNode: async (options) => (await openNodeHere('openNode', copyOpenOptions(options))) as Node,
    openAgent: async (options) => await openNodeHere('openAgent', copyOpenOptions(options)),
    now: clock.now,
    sleep: async (ms, options = {}) => {
      checkArgument('sleep', 'ms', ms, 'a number')
      const { signal = new AbortController().signal } = validateOptions('sleep', options, { signal: 'an AbortSignal?' })
      await clock.sleepAsProgram(ms, signal)
    },
    advance: async (ms) => {
      checkArgument('advance', 'ms', ms, 'a number')
      if (ms < 0 || ms === Infinity) throw new RangeError(`time goes forward, by 0 milliseconds or more, got ${ms}`)
      await settle()
      await clock.advance(ms, {
        next: (now) => Math.min(...[...renewals.values()].filter((at) => at > now)),
        done: async (from, to) => {
          await settle()
          const isRenewing = (): boolean => [...renewals.values()].some((at) => at > from && at <= to)
          for (let waitedMs = 0; isRenewing() && waitedMs < RENEWAL_TIMEOUT_MS; waitedMs += 1) await pause(1)
        },
      })
    },
    disconnect: (node) => {
      checkArgument('disconnect', 'node', node, 'an object')
      const connections = connectionsOf.get(node.id)
      if (connections === undefined) throw new TypeError('disconnect: give a node that this testbed has opened')
      return connections.cut()
    },
    backUp: async (directory) => {
      checkArgument('backUp', 'directory', directory, 'the path of a directory')
      return await backUpInMemoryManager({ managers, clock, take }, directory)
    },
    close,
    [Symbol.asyncDispose]: close,
  }
}
