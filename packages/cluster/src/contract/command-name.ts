/** The names under which the command is installed. `leastwise-orchestrator` keeps the defaults and the output of the first release. */
export type CommandName = 'leastwise' | 'leastwise-orchestrator'
