import { copyOpenOptions, openWithRuntimeChecks } from '@leastwise/contract'
import type { DialedAgent, DialedAgentOptions } from './dialed/dialed-agent.ts'

/**
 * Opens an agent whose server connects to it with socket.io. The agent opens no connection. The call needs no manager,
 * and also succeeds before the agent has joined. The server calls `manager.acceptSocket`.
 *
 * @throws ClusterError `ALREADY_RUNNING` if the agent has joined, and is open already.
 * @throws TypeError for an option that does not exist.
 */
export async function openDialedAgent(options: DialedAgentOptions): Promise<DialedAgent> {
  const copied = copyOpenOptions(options)
  const { startDialedAgent } = await import('./dialed/dialed-agent.ts')
  return await openWithRuntimeChecks('openAgent', copied, async () => await startDialedAgent(copied))
}
