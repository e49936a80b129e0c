export { type Agent, type AgentOptions, type AgentTask, type AgentTaskHandler, openAgent } from '@leastwise/agent'
