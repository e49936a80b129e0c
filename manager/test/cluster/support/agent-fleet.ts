import { createServer } from 'node:http'
import { join } from 'node:path'
import type { Clock } from '@leastwise/base'
import { type Manager, openManager } from 'leastwise'
import type { Agent, AgentOptions } from 'leastwise/agent'
import { onTestFinished, vi } from 'vitest'
import { copyData } from '../../../../test/support/copy-data.ts'
import { setProxyVariables } from '../../../../test/support/forward-proxy.ts'
import { type MachineClock, machineClock } from '../../../../test/support/machine-clock.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { type NodePorts, openAgentWithDependencies } from '../../../packages/agent/src/api/open-with-dependencies.ts'
import { listenForTest, verdictOf } from './proof-support.ts'

/** A server with a manager on a real disk. It answers 401 with the code of a refusal, and 200 with the node's id. */
export interface AgentFleet {
  readonly root: string
  readonly origin: string
  /** The clock of the server. It is also `Date.now` during the test. */
  readonly clock: MachineClock
  readonly manager: () => Manager
  /** The verdict about each request so far. */
  readonly verdicts: string[]
  readonly restart: (meanwhile?: () => void) => Promise<void>
  readonly token: (terms?: { readonly removeAfterMs?: number; readonly zone?: string }) => Promise<string>
  readonly open: (name: string, options?: Partial<AgentOptions>, clock?: Clock, ports?: NodePorts) => Promise<Agent>
  /** Copies a directory below `root`, as a snapshot or an image does. */
  readonly copy: (from: string, to: string) => void
  /** Sends one request with `http.fetch`, and returns the verdict. */
  readonly ask: (agent: Pick<Agent, 'http'>) => Promise<string>
}

/** @param offMs - How far the server's clock is ahead at the start. */
export async function openAgentFleet(offMs = 0): Promise<AgentFleet> {
  setProxyVariables()
  const [root, clock] = [tempDir(), machineClock(offMs)]
  const { now } = Date
  Date.now = clock.now
  onTestFinished(() => {
    Date.now = now
    vi.unstubAllEnvs()
  })
  const verdicts: string[] = []
  const server = createServer((request, response) => {
    void verdictOf(manager, request).then((verdict) => {
      verdicts.push(verdict)
      response.writeHead(/^[A-Z_]+$/.test(verdict) ? 401 : 200).end(verdict)
    })
  })
  const origin = `http://127.0.0.1:${await listenForTest(server)}`
  const start = async (): Promise<Manager> => {
    const opened = await openManager({ directory: join(root, 'manager'), url: `${origin}/leastwise` })
    opened.http.attach(server)
    return opened
  }
  let manager = await start()
  onTestFinished(async () => await manager.close())
  const token: AgentFleet['token'] = async (terms) => (await manager.tokens.create({ role: 'worker', ...terms })).token
  return {
    root,
    origin,
    clock,
    verdicts,
    token,
    manager: () => manager,
    restart: async (meanwhile) => {
      await manager.close()
      meanwhile?.()
      manager = await start()
    },
    open: async (name, options = { token: async () => await token() }, own = machineClock(), ports = {}) => {
      const place = { directory: join(root, name), managers: [`${origin}/leastwise`] }
      const agent = await openAgentWithDependencies('openAgent', { ...place, ...options }, { ...ports, clock: own })
      onTestFinished(agent.close)
      return agent
    },
    copy: (from, to) => {
      copyData(join(root, from), join(root, to))
    },
    ask: async ({ http }) => await (await http.fetch(`${origin}/jobs`)).text(),
  }
}
