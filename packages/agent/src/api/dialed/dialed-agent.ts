import { createNotifier, joinSignals, onAbort } from '@leastwise/base'
import {
  ClusterError,
  checkArgument,
  createSharedAbortController,
  errorCodeOf,
  extractCredential,
} from '@leastwise/contract'
import { type CheckedSocket, checkSocket, type EventSocket, type RequestPeer } from '@leastwise/peer'
import { SwarmError } from '@leastwise/swarm'
import { parseJoinToken } from '@leastwise/tokens'
import type { AgentOptions } from '../../settings/node-options.ts'
import { type Agent, openAgentWithDependencies } from '../agent.ts'
import { createCarriers } from './carriers.ts'
import { type CarriedAgent, verifyCaller } from './verify-caller.ts'

/** Options of `openDialedAgent`. They mean the same as for `openAgent`. */
export type DialedAgentOptions = Pick<
  AgentOptions,
  'acceptStaleEvictions' | 'directory' | 'maxTasks' | 'name' | 'onEvent' | 'origin' | 'waitForDirectoryMs'
>

/** A socket that a server of socket.io has accepted. */
export interface CallerSocket extends EventSocket {
  readonly conn: { readonly close: () => unknown }
}

/** An agent whose server connects to it with socket.io. */
export interface DialedAgent extends AsyncDisposable {
  /** The agent, for secrets and functions. Null before the first join, and after it was evicted or has stopped. */
  readonly agent: Agent | null
  /**
   * Joins the cluster of the caller on this socket. **Authenticate the caller first,** because it becomes this agent's
   * manager. The new identity replaces an earlier one. If the join fails, the earlier one stays. In both cases, the
   * former object `agent` is closed. A malformed token changes nothing.
   *
   * @throws SwarmError `JOIN_TOKEN_REJECTED`, `MANAGER_UNREACHABLE` and the like. ClusterError `NODE_CLOSED`.
   * TokenError `TOKEN_MALFORMED`.
   */
  readonly join: (socket: CallerSocket, token: string) => Promise<Agent>
  /**
   * Returns the manager that has dialed this socket, or null for any other caller. The agent then keeps its session
   * through that socket. The socket's connection is closed when the result's `signal` aborts, as after an eviction.
   * The result holds only for this socket, so do not keep it in `socket.data`, which socket.io can restore for another.
   */
  readonly managerOf: (socket: CallerSocket) => Promise<RequestPeer | null>
  readonly close: () => Promise<void>
}

const OPTION_NAMES: readonly string[] = [
  'acceptStaleEvictions',
  'directory',
  'maxTasks',
  'name',
  'onEvent',
  'origin',
  'waitForDirectoryMs',
] satisfies (keyof DialedAgentOptions)[]

/** Calls `abort` if the socket is disconnected, or disconnects before the result is disposed. */
function onDisconnect(socket: CheckedSocket, abort: (reason: Error) => void): Disposable {
  const listener = (): void => abort(new SwarmError('MANAGER_UNREACHABLE', 'the socket has disconnected; dial again'))
  if (!socket.connected) listener()
  socket.on('disconnect', listener)
  return { [Symbol.dispose]: () => void socket.off('disconnect', listener) }
}

function checkCaller(call: string, socket: CallerSocket): CheckedSocket {
  const checked = checkSocket(call, socket)
  checkArgument(call, 'socket.conn', Reflect.get(Object(socket.conn) as object, 'close'), 'a function')
  return checked
}

/** See `openDialedAgent`, which loads and calls this function. */
export async function startDialedAgent(options: DialedAgentOptions): Promise<DialedAgent> {
  checkArgument('openDialedAgent', 'options', options, 'an object')
  const unknown = Object.keys(options).find((name) => !OPTION_NAMES.includes(name))
  if (unknown !== undefined)
    throw new TypeError(`openDialedAgent has no option ${JSON.stringify(unknown)}; it has ${OPTION_NAMES.join(', ')}`)
  if (options.onEvent !== undefined) checkArgument('openDialedAgent', 'onEvent', options.onEvent, 'a function')
  const unapproved = createNotifier()
  const onEvent: AgentOptions['onEvent'] = (event) => {
    if (event.event === 'recovery-waits') unapproved.notify()
    return options.onEvent?.(event)
  }
  const over = createSharedAbortController()
  let current: CarriedAgent | null = null
  /** Settles when the last join has ended. Joins run one at a time. */
  let joins: Promise<unknown> = Promise.resolve()
  const joinRequested = createNotifier()
  const verdicts = new WeakMap<CallerSocket, Promise<RequestPeer | null>>()
  /** For each proven socket, a function that removes the listener that closes it. */
  const cuts = new WeakMap<CallerSocket, () => void>()

  const open = async (joining?: { readonly socket: CheckedSocket; readonly token: string }): Promise<Agent> => {
    const carriers = createCarriers()
    // After the disposal, nothing aborts this signal.
    using opening = joinSignals(over.signal)
    using _watch = joining && onDisconnect(joining.socket, opening.abort)
    if (joining !== undefined) carriers.add(joining.socket, 'proven')
    let retryNow = (): void => undefined
    const agent = await openAgentWithDependencies(
      'openAgent',
      {
        ...options,
        ...(joining && { token: joining.token }),
        onEvent,
        connect: carriers.connect,
        signal: opening.signal,
      },
      {
        replacesIdentity: joining !== undefined,
        opensOffline: joining === undefined,
        onRetrier: (given) => {
          retryNow = given
        },
      },
    ).catch((error: unknown) => {
      carriers.clear()
      if (joining?.socket.connected !== true || errorCodeOf(error) !== 'MANAGER_UNREACHABLE') throw error
      const problem = 'no manager has answered on this socket; call acceptSocket before the enrolment'
      throw new SwarmError('MANAGER_UNREACHABLE', problem, { cause: error })
    })
    const stopped = createSharedAbortController()
    current = { agent, carriers, stopped: stopped.signal, unapproved, retryNow: () => retryNow() }
    const forget = (): void => {
      carriers.clear()
      if (current?.agent === agent) current = null
      stopped.abort()
    }
    agent.closed.then(forget, forget)
    return agent
  }
  const openStored = async (): Promise<void> => {
    await open().catch((error: unknown) => {
      if (errorCodeOf(error) !== 'TOKEN_NEEDED') throw error
    })
  }
  const verify = async (given: CallerSocket, socket: CheckedSocket): Promise<RequestPeer | null> => {
    const awaited = joins
    await awaited
    if (awaited !== joins) return await verify(given, socket)
    using waiting = joinSignals(over.signal)
    using _join = joinRequested.listen(() => waiting.abort(new Error('a join replaces the identity')))
    using _watch = onDisconnect(socket, waiting.abort)
    const peer = current && (await verifyCaller(current, socket, waiting.signal))
    // The identity that results from the last join decides.
    if (awaited !== joins) return await verify(given, socket)
    if (peer === null || peer.signal.aborted || waiting.signal.aborted) {
      verdicts.delete(given)
      return null
    }
    const cut = onAbort(peer.signal, () => {
      cuts.delete(given)
      verdicts.delete(given)
      // After `disconnect()`, the client would not connect again.
      given.conn.close()
    })
    const release = (): void => {
      cut[Symbol.dispose]()
      socket.off('disconnect', release)
    }
    cuts.set(given, release)
    socket.on('disconnect', release)
    return peer
  }
  const managerOf: DialedAgent['managerOf'] = async (given) => {
    const socket = checkCaller('managerOf', given)
    if (!socket.connected) return null
    const verdict = verdicts.get(given) ?? verify(given, socket)
    verdicts.set(given, verdict)
    return await verdict
  }
  const close = async (): Promise<void> => {
    over.abort(new ClusterError('NODE_CLOSED', 'the agent was closed; open it again'))
    await joins
    await current?.agent.close()
  }

  await openStored()
  return {
    get agent() {
      return current?.agent ?? null
    },
    join: async (given, token) => {
      const socket = checkCaller('join', given)
      checkArgument('join', 'token', token, 'a string')
      parseJoinToken(extractCredential('join token', token))
      const joined = joins.then(async () => {
        // This socket has to outlast the former identity, because it carries the join.
        cuts.get(given)?.()
        const wasProven = cuts.delete(given)
        if (wasProven) verdicts.delete(given)
        await current?.agent.close()
        try {
          return await open({ socket, token })
        } catch (error) {
          await openStored()
          throw error
        } finally {
          if (wasProven) void managerOf(given).then((peer) => peer ?? given.conn.close())
        }
      })
      joins = joined.catch(() => undefined)
      joinRequested.notify()
      return await joined
    },
    managerOf,
    close,
    [Symbol.asyncDispose]: close,
  }
}
