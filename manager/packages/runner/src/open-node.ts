import {
  type Agent,
  type NodeOptions,
  type NodePorts,
  openAgentWithDependencies,
  type TaskHandler,
} from '@leastwise/agent'
import { openNodePrograms } from './programs/node-programs.ts'

/**
 * A cluster node that runs the commands and containers that a manager assigns to it. In all other respects it is an
 * agent.
 */
export interface Node extends Agent {
  /**
   * Registers a function that runs tasks, as on an agent. The function of a node can also start programs, with
   * `task.spawn`.
   *
   * @example
   * ```ts
   * node.run('greet', async (task) => await task.spawn('echo', ['hello']))
   * const { id } = await manager.tasks.create({ handler: 'greet' })
   * assert.equal((await manager.tasks.ended(id)).exitCode, 0)
   * ```
   */
  readonly run: {
    <Spec = unknown>(handler: TaskHandler<Spec>): void
    <Spec = unknown>(name: string, handler: TaskHandler<Spec>): void
  }
}

/** Like `openNode` in `opening.ts`, with injected connections, clock and storage. */
export async function openNodeWithDependencies(options: NodeOptions, ports: NodePorts): Promise<Node> {
  return (await openAgentWithDependencies('openNode', options, { openPrograms: openNodePrograms, ...ports })) as Node
}
