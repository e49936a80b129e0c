import { copyOpenOptions, openWithRuntimeChecks } from '@leastwise/contract'
import type { AgentOptions, StreamAgentOptions } from '../settings/node-options.ts'
import type { Agent } from './agent.ts'
import { openAgentWithDependencies } from './open-with-dependencies.ts'

/**
 * Opens the agent in a directory, and joins the cluster the first time. An agent has an identity, proves its requests,
 * reads the secrets that are granted to it, and runs the functions that you register. It starts no program and no
 * container, whatever a manager sends.
 *
 * @throws ClusterError `TOKEN_NEEDED` if the token is missing the first time, `ALREADY_RUNNING` if the agent is open
 * already.
 * @throws SwarmError `MANAGER_UNREACHABLE`, `MANAGER_UNTRUSTED`, `JOIN_TOKEN_REJECTED` and the like when joining fails.
 * @throws TypeError for an option that does not exist.
 *
 * @example
 * ```ts
 * import { openAgent } from 'leastwise/agent'
 *
 * const { token } = await manager.tokens.create({ role: 'worker' })
 * const agent = await openAgent({ directory: 'agent', managers: [manager.address], token })
 * assert.equal(agent.clusterId, manager.clusterId)
 * await agent.close()
 * ```
 */
export function openAgent(options: AgentOptions | StreamAgentOptions): Promise<Agent>
/** With this signature, `Parameters<typeof openAgent>` has the option `managers`. */
export function openAgent(options: AgentOptions): Promise<Agent>
export async function openAgent(options: AgentOptions | StreamAgentOptions): Promise<Agent> {
  const open = async (): Promise<Agent> => await openAgentWithDependencies('openAgent', copyOpenOptions(options), {})
  return await openWithRuntimeChecks('openAgent', options, open)
}
