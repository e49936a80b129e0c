import { randomFraction } from '../../client/backoff.ts'
import type { ManagerPool } from '../../client/manager-pool.ts'
import { SwarmError } from '../../errors.ts'
import { isUnimplementedError } from '../../wire/call-errors.ts'
import { type AgentIdentity, isEvictionError } from './agent-identity.ts'
import { runUnaryCall } from './manager-link.ts'
import type { RunAgentOptions } from './run-agent-options.ts'

/**
 * The number of attempts to leave the cluster. Retries are needed because an answer may be lost when a connection
 * fails, or a manager may be down.
 */
const MAX_LEAVE_ATTEMPTS = 4

interface DepartureDependencies {
  readonly identity: AgentIdentity
  readonly pool: ManagerPool
  /** Returns the address of the current manager. */
  readonly address: () => string
}

const leaveUnsupportedError = (cause?: unknown): SwarmError =>
  new SwarmError('MANAGER_REFUSED', 'the manager lets no node leave; remove the node with node rm', { cause })

/**
 * Gives the host application the functions that tell a manager that the node stops or leaves the cluster. Each call
 * opens its own connection.
 */
export function provideDepartureFunctions(
  { onDeparture, random }: RunAgentOptions,
  parts: DepartureDependencies,
): void {
  const { identity, pool, address } = parts
  const send = async (method: 'leave' | 'stop', to: string, signal: AbortSignal): Promise<void> => {
    using link = identity.linkTo(to, identity.current())
    const { departure } = link
    if (departure === undefined) throw leaveUnsupportedError()
    try {
      await runUnaryCall<unknown>(signal, async (within) => await departure[method]({}, within))
    } catch (error) {
      if (!isEvictionError(error)) throw isUnimplementedError(error) ? leaveUnsupportedError(error) : error
    }
  }
  onDeparture?.({
    stop: async ({ signal }) => {
      await send('stop', address(), signal)
    },
    leave: async ({ signal }) => {
      for (let attempt = 1, to = address(); ; attempt += 1, to = pool.pick(randomFraction(random)))
        try {
          await send('leave', to, signal)
          return
        } catch (error) {
          if (attempt === MAX_LEAVE_ATTEMPTS || signal.aborted) throw error
          pool.observe(to, 'bad')
        }
    },
  })
}
