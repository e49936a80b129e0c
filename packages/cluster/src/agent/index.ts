export type { Agent, AgentOptions, AgentTask, AgentTaskHandler } from '@leastwise/agent'
export { openAgent } from '@leastwise/agent'
