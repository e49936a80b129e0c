import { createServer } from 'node:http'
import { join } from 'node:path'
import { type Manager, openManager } from 'leastwise'
import { openDialedAgent } from 'leastwise/agent'
import { Server, type Socket } from 'socket.io'
import { io } from 'socket.io-client'
import { onTestFinished } from 'vitest'
import { WebSocketServer } from 'ws'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { PROVE_EVENT } from '../../../packages/peer/src/sockets/event-socket.ts'
import { listenForTest } from '../../cluster/support/proof-support.ts'

export async function startManager(directory = join(tempDir(), 'manager')): Promise<Manager> {
  const manager = await openManager({ directory, listen: 'none' })
  onTestFinished(manager.close)
  return manager
}

export async function startSocketServer() {
  const http = createServer()
  // With the conditions of Vitest, socket.io finds a build of `ws` that lacks its default engine.
  const server = new Server<{ login: () => void }>(http, { wsEngine: WebSocketServer })
  return { server, url: `http://127.0.0.1:${await listenForTest(http)}` }
}

/** Starts a dialed agent with its server. */
export async function startMachine(transport = 'websocket') {
  const directory = join(tempDir(), 'agent')
  const open = async () => {
    const opened = await openDialedAgent({ directory })
    onTestFinished(opened.close)
    return opened
  }
  const { server, url } = await startSocketServer()
  const dial = async (manager?: Manager) => {
    const client = io(url, { transports: [transport], forceNew: true, reconnection: false })
    onTestFinished(() => void client.close())
    manager?.acceptSocket(client, { labels: { url } })
    const socket = await new Promise<Socket<{ login: () => void }>>(
      (resolve) => void server.once('connection', resolve),
    )
    return { client, socket }
  }
  /** Dials as a caller that answers each challenge with the result of `prove`. */
  const dialWith = async (prove: (id: string, challenge: string) => unknown) => {
    const { client, socket } = await dial()
    client.on(PROVE_EVENT, (id: string, challenge: string, answer: (proof: unknown) => void) => {
      void Promise.resolve(prove(id, challenge)).then(answer)
    })
    return socket
  }
  const dialed = await open()
  const tokenOf = async (manager: Manager) => (await manager.tokens.create({ role: 'worker', labels: { url } })).token
  const enrol = async (manager: Manager) => {
    const ends = await dial(manager)
    const token = await tokenOf(manager)
    return { ...ends, token, agent: await dialed.join(ends.socket, token) }
  }
  return { server, url, dialed, directory, open, dial, dialWith, enrol, tokenOf }
}
