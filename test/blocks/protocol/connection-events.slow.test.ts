import type { BlockEvent } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { ask, newCsr, serve, wrong } from '../machine/support.ts'
import { ANONYMOUS, call, openServer } from './support.ts'

const from = '127.0.0.1'

async function openLoggingServer() {
  const events: BlockEvent[] = []
  const server = await openServer({ onEvent: (event) => events.push(event) })
  const logged = (kind: BlockEvent['event']): object[] =>
    events.filter(({ event }) => event === kind).map(({ at: _at, event: _event, ...facts }) => facts)
  return { ...server, logged }
}

describe('the events of a server', () => {
  it('name the token and the address of each join, and of each refused one', async () => {
    const { tokens, join, url, logged } = await openLoggingServer()
    const [once, manager] = [
      await tokens.create({ role: 'worker', zone: 'web' }),
      await tokens.create({ role: 'manager' }),
    ]
    const { nodeId } = await join({ token: once.token })
    for (const token of [once.token, manager.token, 'a password'])
      await call(url, 'join', ANONYMOUS, { token, csr: await newCsr() })
    expect(logged('node-joined')).toEqual([{ nodeId, zone: 'web', tokenId: once.id, from }])
    expect(logged('join-refused')).toEqual([
      { code: 'TOKEN_EXHAUSTED', tokenId: once.id, from },
      { code: 'TOKEN_WRONG_ROLE', tokenId: manager.id, from },
      { code: 'TOKEN_MALFORMED', from },
    ])
    expect(logged('peer-refused')).toEqual([])
  })

  it('name an evicted node, but no node that an external attacker claims to be', async () => {
    const [{ ca, server, join, url, logged }, foreign] = [await openLoggingServer(), await openServer()]
    const { nodeId, close, tls } = await join()
    const forging = await foreign.serve({
      tokens: { redeem: async () => await Promise.resolve({ nodeId, role: 'worker' }) },
    })
    const clients = [tls(), (await foreign.join({ url: forging.url })).tls()].map(({ cert, key }) => ({ cert, key }))
    await close()
    await ca.evict(nodeId)
    for (const client of clients) await ask(`${url}/?password=1`, { ...ANONYMOUS, ...client })
    server.on('upgrade', () => undefined)
    await ask(url, { ...ANONYMOUS, headers: { connection: 'upgrade', upgrade: 'websocket' } })
    expect(logged('peer-refused')).toEqual([
      { code: 'PEER_EVICTED', nodeId, from },
      { code: 'PEER_UNTRUSTED', from },
      { code: 'PEER_UNKNOWN', from },
    ])
  })

  it("have each refusal of the host's peerOf, and no mistake of the host", async () => {
    const { me, join, logged } = await openLoggingServer()
    const { nodeId, clientOptions } = await join()
    await ask(await serve(me, (request) => me.peerOf(request, 'manager').role), clientOptions())
    const grpcCall = { getAuthContext: () => ({}) }
    expect(() => me.peerOf(grpcCall)).toThrowCode('PEER_UNKNOWN')
    expect(() => me.peerOf(wrong({}))).toThrow(TypeError)
    await me.close()
    expect(() => me.peerOf(grpcCall)).toThrowCode('ALREADY_CLOSED')
    expect(logged('peer-refused')).toEqual([{ code: 'PEER_WRONG_ROLE', nodeId, from }, { code: 'PEER_UNKNOWN' }])
  })
})
