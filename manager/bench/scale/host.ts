import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { openManager } from 'leastwise'

/** What the bench tells this program: where to keep its state, and how many nodes there are once they are all connected. */
export type HostWish = HostSetup | { readonly connected: true }

interface HostSetup {
  readonly directory: string
  readonly nodes: number
  /** Nodes connect by WebSocket to the program's HTTP server, and the manager has no port. */
  readonly byUrl?: boolean
}

/** Where nodes join. */
export interface HostPlace {
  readonly address: string
  readonly token: string
}

const NODES_PER_CHANGE = 100

let host: { readonly manager: Awaited<ReturnType<typeof openManager>>; readonly nodes: number } | null = null

/** A program with a manager in it, as users have one. */
async function open({ directory, nodes, byUrl = false }: HostSetup): Promise<HostPlace> {
  const server = byUrl ? createServer().listen(0, '127.0.0.1') : null
  if (server !== null) await once(server, 'listening')
  const place =
    server === null
      ? { listen: '127.0.0.1:0' }
      : { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/nodes` }
  const connections = { maxConnections: 2 * nodes, maxConnectionsPerAddress: 2 * nodes }
  const manager = await openManager({ directory, ...place, ...connections })
  if (server !== null) manager.http.attach(server)
  host = { manager, nodes }
  const { token } = await manager.tokens.create({ role: 'worker', uses: 2 * nodes })
  return { address: manager.address, token }
}

/** Gives a task with a secret to one node after another, and takes each away again: one change a second for each hundred nodes. */
async function changeWork(): Promise<void> {
  if (host === null) return
  const { manager, nodes } = host
  const ids = manager.nodes.list().flatMap(({ id }) => (id === manager.id ? [] : [id]))
  await manager.secrets.create({ name: 'password', value: 'correct horse' })
  const began = performance.now()
  let task: string | null = null
  for (let changes = 0; ; changes += 1) {
    if (task === null) {
      const nodeId = ids[changes % ids.length]!
      task = (await manager.tasks.create({ nodeId, spec: {}, secrets: { password: 'password' } })).id
    } else {
      await manager.tasks.remove(task)
      task = null
    }
    const dueMs = began + (changes + 1) * 1000 * (NODES_PER_CHANGE / nodes)
    await sleep(Math.max(0, dueMs - performance.now()))
  }
}

const fail = (error: unknown): void => {
  console.error(error)
  process.exit(1)
}

process.on('message', (wish: HostWish) => {
  if ('connected' in wish) changeWork().catch(fail)
  else open(wish).then((place) => process.send!(place), fail)
})
process.once('disconnect', () => process.exit(0))
