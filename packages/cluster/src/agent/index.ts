export {
  type Agent,
  type AgentOptions,
  type AgentTask,
  type AgentTaskHandler,
  type IdentityBundle,
  openAgent,
  type ServiceIdentity,
} from '@leastwise/agent'
