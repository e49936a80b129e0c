import { once } from 'node:events'
import { createServer, get, type IncomingMessage, type OutgoingHttpHeaders, type ServerResponse } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import type { Node, RequestVerifier } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { listenForTest, ORIGIN, proveRequest, verdictOf } from '../cluster/support/proof-support.ts'

const testbed = createTestbed()
const closed = new Map<string, { readonly http: RequestVerifier }>()
let agent: Node

beforeAll(async () => {
  const manager = await testbed.openManager({ directory: 'manager', listen: '127.0.0.1:0', origin: ORIGIN })
  const join = async (directory: string): Promise<Node> => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    return await testbed.openNode({ directory, managers: [manager.address], token, origin: ORIGIN })
  }
  agent = await join('agent')
  const node = await join('node')
  expect(await verdictOf(node, (await proveRequest(agent))())).toBe(agent.id)
  await node.close()
  await manager.close()
  closed.set('manager', manager).set('node', node)
})
afterAll(testbed.close)

const prove = async () => await agent.http.headers({ method: 'GET', url: `${ORIGIN}/` })

describe.each(['manager', 'node'])('a server without a catch, after its %s was closed', (kind) => {
  const peerOf: RequestVerifier['peerOf'] = async (request) => await closed.get(kind)!.http.peerOf(request)
  const ask = async (refuse: (response: ServerResponse) => void, headers: OutgoingHttpHeaders) => {
    const server = createServer((request, response) => void peerOf(request).then(() => refuse(response)))
    const sent = get({ host: '127.0.0.1', port: await listenForTest(server), headers, agent: false })
    return ((await once(sent, 'response')) as [IncomingMessage])[0].resume()
  }

  it.each<[string, (response: ServerResponse) => void]>([
    ['writeHead', (response) => response.writeHead(401, { 'x-own': 'a' }).end()],
    ['writeHead with a message', (response) => response.writeHead(401, 'No', { 'x-own': 'a' }).end()],
    ['statusCode', (response) => Object.assign(response.setHeader('x-own', 'a'), { statusCode: 403 }).end()],
    ['an error in the body', (response) => response.setHeader('x-own', 'a').end('refused')],
  ])('answers a node with 503 if it refuses by %s', async (_way, refuse) => {
    const answer = { statusCode: 503, statusMessage: 'Service Unavailable', headers: { 'x-own': 'a' } }
    expect(await ask(refuse, await prove())).toMatchObject(answer)
  })

  it('keeps its status for a caller without a proof, and for an accepted Authorization', async () => {
    const statusOf = async (status: number, headers: OutgoingHttpHeaders) =>
      (await ask((response) => response.writeHead(status).end(), headers)).statusCode
    expect(await statusOf(401, {})).toBe(401)
    expect(await statusOf(201, { ...(await prove()), authorization: 'Bearer right' })).toBe(201)
    expect(await statusOf(401, { ...(await prove()), authorization: 'Bearer wrong' })).toBe(503)
  })

  it('answers a request of HTTP/2 with 503', async () => {
    const server = createHttp2Server((request, response) => {
      void peerOf(request).then(() => response.writeHead(401).end())
    })
    const session = connectHttp2(`http://127.0.0.1:${await listenForTest(server)}`)
    onTestFinished(() => session.destroy())
    expect(await once(session.request(await prove()).end(), 'response')).toContainEqual(
      expect.objectContaining({ ':status': 503 }),
    )
  })

  it('answers an upgrade with 503, and gives a pipelined request no 401', async () => {
    const server = createServer((request, response) => {
      void peerOf(request).then(() => setTimeout(() => response.writeHead(401).end(), 50))
    }).on('upgrade', (request, socket) => void peerOf(request).then(() => socket.end('HTTP/1.1 401 No\r\n\r\n')))
    const port = await listenForTest(server)
    const head = async (more = '') => `GET / HTTP/1.1\r\nHost: a\r\nDPoP: ${(await prove())['dpop']}\r\n${more}\r\n`
    const statusesOf = async (sent: string) => {
      const socket = connect(port, '127.0.0.1')
      socket.write(sent)
      return (await text(socket)).match(/(?<=HTTP\/1.1 )\d+/g)
    }
    expect(await statusesOf(await head('Connection: Upgrade\r\nUpgrade: websocket\r\n'))).toEqual(['503'])
    expect(await statusesOf((await head()) + (await head()))).toEqual(['503'])
  })
})
