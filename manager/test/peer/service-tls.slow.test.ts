import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, get, type Server } from 'node:https'
import { type AddressInfo, createConnection, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect } from 'node:tls'
import { type Node, openManager, openNode, type Peer, type Refusal } from 'leastwise'
import * as undici from 'undici'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { whilePolluted } from '../../../test/mistakes/support/environment.ts'
import { requires } from '../../../test/support/probes.ts'
import { until } from '../../../test/support/until.ts'
import { openLines } from '../cluster/support/service-stacks.ts'

/** Unlike `once`, it does not reject if the server resets the connection. */
const closed = async (socket: Socket): Promise<unknown> => await new Promise((resolve) => socket.once('close', resolve))

// A node needs an in-memory file system.
describe('services between the nodes of a cluster', requires('tmpfs'), () => {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  let manager: Awaited<ReturnType<typeof openManager>>
  let [api, web, cron] = [] as unknown as [Node, Node, Node]
  const servers: Server[] = []

  const joinAs = async (from: typeof manager, name: string, zone?: string): Promise<Node> => {
    const { token } = await from.tokens.create({ role: 'worker', ...(zone === undefined ? {} : { zone }) })
    return await openNode({ directory: join(directory, name), managers: [from.address], token })
  }
  beforeAll(async () => {
    manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
    ;[api, web, cron] = await Promise.all([
      joinAs(manager, 'api', 'api'),
      joinAs(manager, 'web', 'web'),
      joinAs(manager, 'cron'),
    ])
  })
  afterAll(async () => {
    for (const server of servers) {
      server.close()
      server.closeAllConnections()
    }
    for (const node of [api, web, cron]) await node.close()
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })

  /** A service of `api` that answers with the caller's identity. If `admit` is null, `serve` is never called. */
  const serve = async (admit: ((peer: Peer | null) => boolean) | null, { tls }: Pick<Node, 'tls'> = api) => {
    const heard: string[] = []
    const refusals: Refusal[] = []
    const server = createServer(tls.serverOptions(), (request, response) => {
      heard.push(request.url ?? '')
      response.end(JSON.stringify(tls.peerOf(request)))
    })
    servers.push(server)
    const onRefused = (refusal: Refusal): void => {
      refusals.push(refusal)
    }
    if (admit !== null) tls.serve(server, { admit, onRefused })
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    return { heard, refusals, server, port: (server.address() as AddressInfo).port }
  }
  const ask = async (
    node: Pick<Node, 'tls'>,
    port: number,
    to: Parameters<Node['tls']['agent']>[0] = { zone: 'api' },
  ) =>
    await new Promise<string>((resolve, reject) => {
      get({ host: '127.0.0.1', port, agent: node.tls.agent(to) }, (response) => {
        text(response).then(resolve, reject)
      }).on('error', reject)
    })

  it('a server gets the node id, role and zone of a client, and a refused client gets an error', async () => {
    const { port } = await serve((peer) => peer?.zone === 'web')
    expect(JSON.parse(await ask(web, port))).toEqual({ nodeId: web.id, role: 'worker', zone: 'web' })
    await expect(ask(cron, port)).rejects.toMatchObject({ code: 'PEER_HUNG_UP' })
    await expect(ask(manager, port)).rejects.toMatchObject({ code: 'PEER_HUNG_UP' })
    expect(manager.nodes.list().find(({ id }) => id === web.id)?.zone).toBe('web')
    expect(manager.nodes.list().find(({ id }) => id === cron.id)).not.toHaveProperty('zone')
  })

  it('a client sends nothing to a service with the wrong zone or role', async () => {
    const { port, heard } = await serve(() => true)
    await expect(ask(web, port, { zone: 'billing' })).rejects.toMatchObject({ code: 'PEER_WRONG_ZONE' })
    await expect(ask(web, port, { role: 'manager' })).rejects.toMatchObject({ code: 'PEER_WRONG_ZONE' })
    expect(heard).toEqual([])
    expect(() => web.tls.agent({ zone: 'bil ling' })).toThrowCode('ZONE_MALFORMED')
    expect(() => web.tls.agent({} as never)).toThrow(TypeError)
    expect(() => web.tls.agent({ zones: 'api' } as never)).toThrow(/no option "zones"/)
  })

  it('a client that expects a specific node id sends nothing to another node of the same zone', async () => {
    const { port, heard } = await serve(() => true)
    await using twin = await joinAs(manager, 'twin', 'api')
    expect(JSON.parse(await ask(web, port, { nodeId: api.id }))).toMatchObject({ nodeId: web.id })
    await expect(ask(web, port, { nodeId: twin.id })).rejects.toMatchObject({ code: 'PEER_WRONG_NODE' })
    await expect(ask(web, port, { nodeId: api.id, zone: 'web' })).rejects.toMatchObject({ code: 'PEER_WRONG_ZONE' })
    const wrong = undici.fetch(`https://127.0.0.1:${port}/`, {
      dispatcher: web.tls.dispatcher(undici, { nodeId: twin.id }),
    })
    await expect(wrong).rejects.toMatchObject({ cause: { code: 'PEER_WRONG_NODE' } })
    expect(heard).toHaveLength(1)
    expect(web.tls.agent({ nodeId: api.id })).toBe(web.tls.agent({ nodeId: api.id }))
    expect(() => web.tls.agent({ nodeId: 'api' })).toThrowCode('NODE_ID_MALFORMED')
    expect(() => web.tls.agent({ nodeId: undefined, zone: 'api' })).toThrow(TypeError)
  })

  it('every supported client library can connect to a worker or a manager by node id', async () => {
    const trustBundle = (): string => manager.trustBundle
    const endOf = ({ tls, id }: Pick<Node, 'id' | 'tls'>) => ({ tls, trustBundle, callee: { nodeId: id } })
    for (const callee of [api, manager])
      for (const line of await openLines(endOf(web), endOf(callee), { onlyNodes: true }))
        expect(await line.ask(), line.name).toBe('ok')
  })

  it('fetch connects only to a service in the expected zone', async () => {
    const { port, heard } = await serve((peer) => peer?.zone === 'web')
    const url = `https://127.0.0.1:${port}/`
    const dispatcher = web.tls.dispatcher(undici, { zone: 'api' })
    expect(web.tls.dispatcher(undici, { zone: 'api' })).toBe(dispatcher)
    expect(await (await undici.fetch(url, { dispatcher })).json()).toMatchObject({ nodeId: web.id })
    const wrong = undici.fetch(url, { dispatcher: web.tls.dispatcher(undici, { zone: 'billing' }) })
    await expect(wrong).rejects.toMatchObject({ cause: { code: 'PEER_WRONG_ZONE' } })
    await expect(undici.fetch(url, { dispatcher: cron.tls.dispatcher(undici, { zone: 'api' }) })).rejects.toThrow()
    expect(heard).toEqual(['/'])
  })

  it('a server accepts a client only after tls.serve is called, and only if the admit callback returns true', async () => {
    const forgotten = await serve(null)
    // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- Node's types hide that it is an emitter
    const warned = once(process, 'warning')
    await expect(ask(web, forgotten.port)).rejects.toThrow()
    expect(await warned).toMatchObject([{ message: expect.stringContaining('tls.serve(server') as string }])
    const promising = await serve((async () => await Promise.resolve(true)) as never)
    await expect(ask(web, promising.port)).rejects.toMatchObject({ code: 'PEER_HUNG_UP' })
    const truthy = await serve((() => 'yes') as never)
    await expect(ask(web, truthy.port)).rejects.toMatchObject({ code: 'PEER_HUNG_UP' })
    expect([...forgotten.heard, ...promising.heard, ...truthy.heard]).toEqual([])
  })

  it('tls.serve throws if it is called twice for the same open server, and must be called again after the server is closed', async () => {
    const { port, server, heard } = await serve(() => true)
    expect(() => {
      api.tls.serve(server, { admit: () => true })
    }).toThrow(TypeError)
    await ask(web, port)
    server.closeAllConnections()
    await new Promise((resolve) => server.close(resolve))
    server.listen(port, '127.0.0.1')
    await once(server, 'listening')
    await expect(ask(web, port)).rejects.toThrow()
    expect(heard).toEqual(['/'])
    api.tls.serve(server, { admit: () => true })
    await ask(web, port)
    expect(heard).toEqual(['/', '/'])
  })

  it('onRefused is called for a failed TLS handshake, but not for a client that only opens a TCP connection', async () => {
    const { port, refusals } = await serve(() => true)
    const knock = createConnection(port, '127.0.0.1')
    knock.end()
    await once(knock.resume(), 'close')
    const other = connect({ port, host: '127.0.0.1', servername: 'swarm-worker', ALPNProtocols: ['h2'] })
    await expect(once(other, 'secureConnect')).rejects.toThrow()
    await expect.poll(() => refusals, { timeout: 20_000 }).toHaveLength(1)
    expect(refusals).toEqual([
      {
        peer: null,
        address: '127.0.0.1',
        code: 'ERR_SSL_NO_APPLICATION_PROTOCOL',
        reason: 'the TLS handshake failed: no application protocol',
      },
    ])
  })

  it('the admit callback can accept a client without a certificate, but never a node of another cluster', async () => {
    const anybody = await serve(() => true)
    const trust = { ca: manager.trustBundle, servername: 'swarm-worker', host: '127.0.0.1' }
    const stranger = async (port: number) =>
      await new Promise<string>((resolve, reject) => {
        get({ ...trust, port, agent: false }, (response) => {
          text(response).then(resolve, reject)
        }).on('error', reject)
      })
    expect(await stranger(anybody.port)).toBe('null')
    const nodes = await serve((peer) => peer !== null)
    await expect(stranger(nodes.port)).rejects.toThrow()

    const other = await openManager({ directory: join(directory, 'other'), listen: '127.0.0.1:0' })
    const foreign = await joinAs(other, 'foreign', 'web')
    try {
      await expect(ask(foreign, anybody.port)).rejects.toThrow()
      expect(anybody.heard).toEqual(['/'])
    } finally {
      await foreign.close()
      await other.close()
    }
  })

  it('an eviction closes each connection although Object.prototype has a zone', async () => {
    const services = [await serve(() => true, manager), await serve(() => true, manager)]
    await using leaving = await joinAs(manager, 'polluted')
    for (const { port } of services) await ask(leaving, port, { role: 'manager' })
    await whilePolluted({ zone: 'pay' }, async () => {
      await manager.nodes.evict(leaving.id)
      await until('both refusals', () => services.every(({ refusals }) => refusals.length > 0))
    })
    for (const { refusals } of services) expect(refusals[0]?.peer).toEqual({ nodeId: leaving.id, role: 'worker' })
  })

  it('a worker learns of an eviction although Object.prototype has a zone', async () => {
    const { port, refusals } = await serve(() => true)
    await using leaving = await joinAs(manager, 'polluted-too')
    await ask(leaving, port)
    await whilePolluted({ zone: 'pay' }, async () => {
      await manager.nodes.evict(leaving.id)
      await until('the refusal', () => refusals.length > 0)
    })
    expect(refusals[0]?.peer).toEqual({ nodeId: leaving.id, role: 'worker' })
  })

  it('a service closes the connection of an evicted node, reports the eviction, and refuses new connections from the evicted node', async () => {
    const { port, refusals } = await serve(() => true)
    const leaving = await joinAs(manager, 'leaving', 'web')
    expect(JSON.parse(await ask(leaving, port))).toMatchObject({ nodeId: leaving.id })
    const { privateKey, certificateChain } = await credentialsOf(leaving, directory)
    const open = connect({
      host: '127.0.0.1',
      port,
      servername: 'swarm-worker',
      ca: manager.trustBundle,
      key: privateKey,
      cert: certificateChain,
    })
    await once(open, 'secureConnect')
    open.on('error', () => undefined)
    open.resume()
    const gone = closed(open)
    expect(refusals).toEqual([])
    await manager.nodes.evict(leaving.id)
    await gone
    const peer = { nodeId: leaving.id, role: 'worker', zone: 'web' }
    await expect
      .poll(() => refusals, { timeout: 20_000 })
      .toContainEqual(expect.objectContaining({ peer, code: 'PEER_EVICTED' }))
    expect(await leaving.closed).toBe('evicted')
    await expect(ask(leaving, port)).rejects.toMatchObject({ code: 'NODE_EVICTED' })
    // The node uses the copy of its identity.
    const again = connect({
      host: '127.0.0.1',
      port,
      servername: 'swarm-worker',
      ca: manager.trustBundle,
      key: privateKey,
      cert: certificateChain,
    })
    again.on('error', () => undefined)
    again.resume()
    again.once('secureConnect', () => again.write('GET / HTTP/1.1\r\nhost: x\r\n\r\n'))
    let answer = ''
    again.on('data', (part: Buffer) => {
      answer += part.toString()
    })
    await closed(again)
    expect(answer).toBe('')
  })

  it("onRefused and the peer-refused event report the refused peer, the peer's address and the cause of the refusal", async () => {
    const { port, refusals } = await serve(() => false)
    const evicted = await joinAs(manager, 'evicted', 'web')
    const { privateKey, certificateChain } = await credentialsOf(evicted, directory, 'evicted')
    await manager.nodes.evict(evicted.id)
    await evicted.closed
    const call = async (identity: object): Promise<void> => {
      const open = connect({
        host: '127.0.0.1',
        port,
        servername: 'swarm-worker',
        ca: manager.trustBundle,
        ...identity,
      })
      open.on('error', () => undefined)
      open.resume()
      await closed(open)
    }
    // The evicted node may hear of its eviction before the service does.
    await until('the service to know of the eviction', async () => {
      await call({ key: privateKey, cert: certificateChain })
      return refusals.splice(0).some(({ code }) => code === 'PEER_EVICTED')
    })
    // An earlier event may have the current time.
    const since = Date.now() + 1
    await until('the next millisecond', () => Date.now() >= since)
    await expect(ask(web, port)).rejects.toMatchObject({ code: 'PEER_HUNG_UP' })
    await call({ key: privateKey, cert: certificateChain })
    await call({})
    const address = '127.0.0.1'
    const reason = expect.stringMatching(/\w+ \w+/) as string
    const expected = [
      { peer: { nodeId: web.id, role: 'worker', zone: 'web' }, address, code: 'PEER_NOT_ADMITTED', reason },
      { peer: { nodeId: evicted.id, role: 'worker', zone: 'web' }, address, code: 'PEER_EVICTED', reason },
      { peer: null, address, code: 'PEER_NOT_ADMITTED', reason },
    ]
    expect(refusals).toEqual(expected)
    const told: unknown[] = []
    for await (const { at, ...event } of api.events()) {
      if (at < since || event.event !== 'peer-refused') continue
      if (told.push(event) === expected.length) break
    }
    expect(told).toEqual(expected.map(({ peer, code }) => ({ event: 'peer-refused', code, from: address, ...peer })))
  })

  it('creating a join token is refused if the zone name is invalid, or if a manager token names a zone', async () => {
    await expect(manager.tokens.create({ role: 'worker', zone: 'Not A Zone' })).rejects.toMatchObject({
      code: 'ZONE_MALFORMED',
    })
    await expect(manager.tokens.create({ role: 'manager', zone: 'api' })).rejects.toMatchObject({ code: 'USAGE' })
  })
})

/** Reads the credentials as an attacker would from a copy of the node's disk. */
async function credentialsOf(node: Node, directory: string, name = 'leaving') {
  const { openKeyFile } = await import('leastwise/identity/node/parts')
  const { loadCredentials } = await import('leastwise')
  const { createPrivateKey } = await import('node:crypto')
  const kept = await loadCredentials(await openKeyFile(join(directory, name, 'node.key')))
  if (kept?.nodeId !== node.id) throw new Error('no identity was kept')
  const key = createPrivateKey({ key: Buffer.from(kept.privateKey), format: 'der', type: 'pkcs8' })
  return { privateKey: key.export({ format: 'pem', type: 'pkcs8' }), certificateChain: kept.certificateChain }
}
