// Agents come through the application's own port. Each WebSocket carries one connection with mutual TLS.
import type { IncomingMessage, ServerResponse } from 'node:http'
import websocket from '@fastify/websocket'
import type { FastifyInstance } from 'fastify'
import { createWebSocketStream } from 'ws'
import type { Fleet } from './blocks.ts'
import { assignService, recordHeartbeat } from './machines.ts'
import { Refusal } from './refusal.ts'

const MAX_FRAME_BYTES = 1024 * 1024
const CLOSE_GRACE_MS = 3000

export async function addAgentRoutes(app: FastifyInstance, fleet: Fleet): Promise<void> {
  const { identity, tokens, secrets, log } = fleet

  async function answerAgent(request: IncomingMessage): Promise<void> {
    if (request.method !== 'POST' || request.url !== '/heartbeat') throw new Refusal(404, 'there is no such route')
    const { nodeId } = identity.peerOf(request, 'worker')
    // An agent that does not send this header counts as one without a task.
    if (request.headers['has-task'] === 'true') await recordHeartbeat(fleet, { nodeId, hasTask: true })
    else await assignService(fleet, nodeId)
  }

  function refuseAgent(response: ServerResponse, error: unknown): void {
    log.warn({ err: error }, 'the request of an agent has failed')
    // The agent would otherwise keep this connection. Its next one may reach a replica that works.
    response.writeHead(error instanceof Refusal ? error.statusCode : 500, { connection: 'close' }).end()
  }

  // This server answers joins, renewals and the polls for secrets itself. It listens on no port.
  const agentServer = identity.serveHttps({ tokens, secrets }, (request, response) => {
    answerAgent(request).then(
      () => response.writeHead(204).end(),
      (error: unknown) => refuseAgent(response, error),
    )
  })
  // Longer than the pause between two heartbeats, which would otherwise each need a handshake.
  agentServer.keepAliveTimeout = 30_000

  await app.register(websocket, { options: { maxPayload: MAX_FRAME_BYTES } })
  app.get('/leastwise', { websocket: true }, (socket, request) => {
    // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- the types of ws declare this class twice
    agentServer.accept(createWebSocketStream(socket), { address: request.ip })
  })

  // The agents reconnect to another replica, and their services keep running.
  app.addHook('preClose', (done) => {
    agentServer.close()
    // An agent that has lost its network never confirms the end of its WebSocket.
    setTimeout(() => {
      for (const socket of app.websocketServer.clients) socket.terminate()
    }, CLOSE_GRACE_MS).unref()
    done()
  })
}
