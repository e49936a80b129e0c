import { join } from 'node:path'
import { type Duplex, duplexPair } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import { type Manager, type Node, openManager } from 'leastwise'
import { type Agent, type AgentOptions, openAgent } from 'leastwise/agent'
import { tempDir } from '../../../test/support/temp-dir.ts'
import type { Bed } from './system.ts'

const POLL_MS = 10

/** The application's connection to one machine. */
interface Line {
  nodeId: string
  isCut: boolean
  readonly ends: Set<Duplex>
}

/**
 * A real manager without a port, and real agents that reach it through `connect` and `manager.accept`. TLS uses the
 * machine's clock, so `advance` only waits a moment.
 */
export class StreamBed implements Bed {
  readonly #root = tempDir()
  readonly #lines = new Map<string, Line>()
  readonly #agents: Agent[] = []
  #manager: Pick<Manager, 'accept' | 'close'> | undefined

  readonly now = Date.now
  readonly advance = async (): Promise<void> => await pause(POLL_MS)
  readonly backUp = (): never => {
    throw new Error('only a testbed has backups')
  }

  readonly openManager: Bed['openManager'] = async (options) => {
    const manager = await openManager({ ...options, directory: join(this.#root, 'manager'), listen: 'none' })
    this.#manager = manager
    return manager
  }

  readonly openAgent = async ({ directory, token, onEvent }: Pick<AgentOptions, 'directory' | 'onEvent' | 'token'>) => {
    const line = this.#lines.get(directory) ?? { nodeId: '', isCut: false, ends: new Set() }
    this.#lines.set(directory, line)
    const agent = await openAgent({
      directory: join(this.#root, directory),
      ...(token === undefined ? {} : { token }),
      ...(onEvent === undefined ? {} : { onEvent }),
      connect: async ({ signal }) => {
        while (line.isCut) await pause(POLL_MS, null, { signal })
        const [near, far] = duplexPair()
        line.ends.add(near).add(far)
        near.once('close', () => far.destroy())
        far.once('close', () => near.destroy())
        this.#manager?.accept(far)
        return near
      },
    })
    line.nodeId = agent.id
    this.#agents.push(agent)
    return agent
  }

  /** The model starts no programs, so an agent has all that it needs of a node. */
  readonly openNode: Bed['openNode'] = async (options) => (await this.openAgent(options)) as Node

  readonly disconnect: Bed['disconnect'] = ({ id }) => {
    const line = [...this.#lines.values()].find(({ nodeId }) => nodeId === id)
    if (line === undefined) throw new Error(`no agent has the id ${id}`)
    line.isCut = true
    this.#destroy(line)
    return () => {
      line.isCut = false
    }
  }

  /** Destroys all streams, with the bytes that are on their way. */
  loseStreams(error?: Error): void {
    for (const line of this.#lines.values()) this.#destroy(line, error)
  }

  #destroy({ ends }: Line, error?: Error): void {
    for (const end of ends) end.destroy(error)
    ends.clear()
  }

  readonly close = async (): Promise<void> => {
    await Promise.all(this.#agents.map(async (agent) => await agent.close()))
    await this.#manager?.close()
  }
}
