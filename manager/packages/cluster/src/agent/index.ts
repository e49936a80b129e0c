export {
  type Agent,
  type AgentOptions,
  type AgentTask,
  type AgentTaskHandler,
  type CallerSocket,
  type DialedAgent,
  type DialedAgentOptions,
  type IdentityBundle,
  openAgent,
  openDialedAgent,
  type ServiceIdentity,
  type StreamAgentOptions,
} from '@leastwise/agent'
export type { RequestPeer } from '@leastwise/peer'
