import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { createServer, get } from 'node:https'
import { type AddressInfo, createServer as createTcpServer } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect } from 'node:tls'
import { createNodeKey, type Identity, openIdentity } from 'leastwise/identity/node/parts'
import { createCsr, parseCertificate, parseClusterId, signEvictionList } from 'leastwise/identity/parts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { secureContextOptions } from '../../../../../blocks/mtls/src/tls/options/tls-options.ts'
import { readSignedList } from '../../../../../packages/identity/src/eviction/lists/list-codec.ts'
import { manualClock } from '../../../../support/manual-clock.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { testCluster } from '../../../../support/test-authority.ts'
import { ask, closedAtEnd, listen, machineOptions, newGrant, serve, testCa, testMachine, wrong } from '../../support.ts'

const AS_WORKER = { role: 'worker' } as const

const tellsPeer = async (identity: Identity): Promise<string> =>
  await serve(
    identity,
    (incoming) => (incoming.url === '/admin' ? identity.peerOf(incoming, 'manager') : identity.peerOf(incoming)).nodeId,
  )

async function managerAndWorker() {
  const ca = await testCa()
  const manager = closedAtEnd(await openIdentity({ directory: tempDir(), ca }))
  return { ca, manager, worker: await testMachine(ca), url: await tellsPeer(manager) }
}

/** Returns a response that the service never ends. */
async function openResponse(service: Identity, worker: Identity): Promise<IncomingMessage> {
  const server = createServer(service.serverOptions({ anonymous: true }), (incoming, response) => {
    response.write(service.peerOf(incoming).role)
  })
  const [response] = (await once(get(await listen(server), worker.clientOptions()), 'response')) as [IncomingMessage]
  return response
}

async function shownCertificate(port: number, servername = ''): Promise<string> {
  const socket = connect({ host: '127.0.0.1', port, servername, rejectUnauthorized: false })
  await once(socket, 'secureConnect')
  const shown = new X509Certificate(socket.getPeerCertificate().raw).toString()
  socket.destroy()
  return shown
}

describe('identity.peerOf', () => {
  it('identifies the node, checks its role, and refuses an unknown peer', async () => {
    const { manager, worker, url } = await managerAndWorker()
    expect(await ask(url, worker.clientOptions())).toBe(worker.nodeId)
    expect(await ask(`${url}/admin`, worker.clientOptions())).toBe('PEER_WRONG_ROLE')
    expect(await ask(`${url}/admin`, manager.clientOptions())).toBe(manager.nodeId)
    const anonymous = { agent: false, rejectUnauthorized: false }
    expect(await ask(url, anonymous)).toBe('PEER_UNKNOWN')
    const foreign = secureContextOptions(await (await testCluster()).issue({ role: 'manager' }))
    expect(await ask(url, { ...foreign, ...anonymous })).toBe('PEER_UNTRUSTED')
    expect(() => manager.peerOf(wrong({ socket: {} }))).toThrow(TypeError)
  })

  it('refuses an evicted node on a kept-alive connection', async () => {
    const { ca, manager, worker } = await managerAndWorker()
    const ports = new Set<number | undefined>()
    const url = await serve(manager, (incoming) => {
      ports.add(incoming.socket.remotePort)
      return incoming.url === '/open' ? 'open to all' : manager.peerOf(incoming).nodeId
    })
    await ask(`${url}/open`, worker.clientOptions())
    await ca.evict(worker.nodeId)
    expect(await ask(url, worker.clientOptions())).toBe('PEER_EVICTED')
    expect(ports.size).toBe(1)
  })

  it('at a machine without the CA needs a current list, and applies it at once and after a restart', async () => {
    const [ca, clock] = [await testCa(), manualClock(Date.now())]
    const options = { ...machineOptions(ca), clock }
    const [service, client, other] = [await openIdentity(options), await testMachine(ca), await testMachine(ca)]
    for (const each of [client, other]) await each.updateEvictions(await ca.evictions())
    let url = await tellsPeer(service)
    expect(await ask(url, client.clientOptions(AS_WORKER))).toBe('EVICTIONS_STALE')
    await service.updateEvictions(await ca.evictions())
    expect(await ask(url, client.clientOptions(AS_WORKER))).toBe(client.nodeId)

    await ca.evict(client.nodeId)
    const list = await ca.evictions()
    await service.updateEvictions(Buffer.from(`${list}\r\n`))
    // The kept-alive connection was cut, so the first request may fail on it.
    await ask(url, client.clientOptions(AS_WORKER)).then(
      (answer) => expect(answer).toBe('PEER_EVICTED'),
      (error: unknown) => expect(error).toThrowCode('ECONNRESET'),
    )
    await service.close()
    url = await tellsPeer(closedAtEnd(await openIdentity(options)))
    expect(await ask(url, client.clientOptions(AS_WORKER))).toBe('PEER_EVICTED')
    await clock.advance(readSignedList(Buffer.from(list, 'base64')).head.validUntil - clock.now())
    expect(await ask(url, other.clientOptions(AS_WORKER))).toBe(other.nodeId)
    await clock.advance(1)
    expect(await ask(url, other.clientOptions(AS_WORKER))).toBe('EVICTIONS_STALE')
  })

  it.each(['the CA', 'another machine'])('at %s cuts an open response of an evicted node', async (where) => {
    const { ca, manager, worker } = await managerAndWorker()
    const service = where === 'the CA' ? manager : await testMachine(ca, 'manager')
    const tell = async () => (service === manager ? undefined : await service.updateEvictions(await ca.evictions()))
    await tell()
    const response = await openResponse(service, worker)
    const cut = expect(text(response)).rejects.toThrow('aborted')
    await ca.evict(worker.nodeId)
    await tell()
    await cut
  })

  it('cuts an open response when the list expires', async () => {
    const [{ ca, worker }, clock] = [await managerAndWorker(), manualClock(Date.now())]
    const service = closedAtEnd(await openIdentity({ ...machineOptions(ca, 'manager'), clock }))
    await service.updateEvictions(await ca.evictions())
    const response = await openResponse(service, worker)
    const cut = expect(text(response)).rejects.toThrow('aborted')
    await clock.advance(23 * 3_600_000)
    expect(response.destroyed).toBe(false)
    await clock.advance(3_660_000)
    await cut
  })

  it('refuses every peer after the CA or the identity was closed', async () => {
    const { ca, manager, worker, url } = await managerAndWorker()
    await ca.close()
    expect(await ask(url, worker.clientOptions())).toBe('ALREADY_CLOSED')
    await manager.close()
    await expect(ask(url, worker.clientOptions())).rejects.toThrow()
  })
})

describe('identity.updateEvictions', () => {
  it('refuses a list that is older, forged, of another CA, or signed by a manager', async () => {
    const ca = await testCa()
    const [me, old] = [await testMachine(ca), await ca.evictions()]
    await ca.evict(newGrant().nodeId)
    const list = await ca.evictions()
    await me.updateEvictions(list)
    await expect(me.updateEvictions(old)).rejects.toThrowCode('EVICTION_LIST_ROLLED_BACK')
    const forged = Buffer.from(list, 'base64')
    forged[forged.length - 1]! ^= 1
    await expect(me.updateEvictions(forged.toString('base64'))).rejects.toThrowCode('EVICTION_LIST_UNTRUSTED')
    await expect(me.updateEvictions(await (await testCa()).evictions())).rejects.toThrowCode(
      'EVICTION_LIST_WRONG_CLUSTER',
    )
    await expect(me.updateEvictions('')).rejects.toThrowCode('EVICTION_LIST_MALFORMED')
    await expect(me.updateEvictions(wrong(undefined))).rejects.toThrow(TypeError)

    const signer = createNodeKey()
    const chain = [parseCertificate(await ca.sign(await createCsr(signer), newGrant('manager')))]
    const issuedAt = Math.floor(Date.now() / 1000) * 1000
    const head = { clusterId: parseClusterId(ca.clusterId), sequence: 2 ** 47, base: 0, issuedAt }
    const signed = await signEvictionList({ ...head, validUntil: issuedAt + 60_000, evictions: [] }, { signer, chain })
    await expect(me.updateEvictions(Buffer.from(signed).toString('base64'))).rejects.toThrowCode(
      'EVICTION_LIST_UNTRUSTED',
    )
  })

  it('accepts lists after the CA was restored from a backup, and forgets no eviction', async () => {
    const [directory, backup, clock] = [tempDir(), tempDir(), manualClock(Date.now())]
    const ca = await testCa({ directory, clock })
    copyFileSync(join(directory, 'ca.state'), join(backup, 'ca.state'))
    const [service, early, late] = [await testMachine(ca, 'manager'), await testMachine(ca), await testMachine(ca)]
    await ca.evict(early.nodeId)
    await service.updateEvictions(await ca.evictions())
    await clock.advance(1000)
    const restored = await testCa({ directory: backup, clock })
    expect(await restored.evict(late.nodeId)).toEqual({ revoked: 0 })
    await service.updateEvictions(await restored.evictions())
    const url = await tellsPeer(service)
    for (const client of [early, late]) expect(await ask(url, client.clientOptions())).toBe('PEER_EVICTED')
  })

  it('refuses every client after its file was damaged, until the next list', async () => {
    const { ca, worker } = await managerAndWorker()
    const options = machineOptions(ca, 'manager')
    writeFileSync(join(options.directory, 'identity.evictions'), 'damaged', { mode: 0o600 })
    const service = closedAtEnd(await openIdentity(options))
    const url = await tellsPeer(service)
    expect(await ask(url, worker.clientOptions())).toBe('EVICTIONS_STALE')
    await service.updateEvictions(await ca.evictions())
    expect(await ask(url, worker.clientOptions())).toBe(worker.nodeId)
  })
})

describe('the options for node:https', () => {
  it('of a client send nothing to a server with another role or id, or to an evicted server', async () => {
    const { ca, manager, worker } = await managerAndWorker()
    const answer = vi.fn(() => 'hello')
    const url = await serve(worker, answer)
    const client = await testMachine(ca)
    await expect(ask(url, client.clientOptions(AS_WORKER))).rejects.toThrowCode('EVICTIONS_STALE')
    await expect(ask(url, manager.clientOptions())).rejects.toThrowCode('ERR_TLS_CERT_ALTNAME_INVALID')
    expect(await ask(url, manager.clientOptions({ nodeId: worker.nodeId }))).toBe('hello')
    await expect(ask(url, manager.clientOptions({ nodeId: client.nodeId }))).rejects.toThrowCode('PEER_WRONG_NODE')
    await ca.evict(worker.nodeId)
    await expect(ask(url, manager.clientOptions({ nodeId: worker.nodeId }))).rejects.toThrowCode('PEER_EVICTED')
    expect(answer).toHaveBeenCalledOnce()
    for (const server of [{}, { nodeId: undefined }, { role: 'admin' }, 'worker'])
      expect(() => manager.clientOptions(wrong(server))).toThrow(TypeError)
  })

  it('follow a renewal, also if they were made before it and the client sends no server name', async () => {
    const { manager, worker } = await managerAndWorker()
    const url = await serve(manager, (incoming) => manager.peerOf(incoming).serial)
    const [idle, late] = [await listen(createServer(manager.serverOptions())), createServer(manager.serverOptions())]
    const client = worker.clientOptions()
    await ask(url, client)
    await Promise.all([manager.renewNow(), worker.renewNow()])
    expect(await ask(url, client)).toBe(parseCertificate(worker.certificate).serial)
    for (const each of [url, idle, await listen(late)])
      expect(await shownCertificate(Number(new URL(each).port))).toBe(manager.certificate)
  })

  it('follow a renewal in a server that gets its connections from another server', async () => {
    const { manager } = await managerAndWorker()
    const server = createServer(manager.serverOptions())
    const front = createTcpServer((socket) => server.emit('connection', socket)).listen(0, '127.0.0.1')
    onTestFinished(() => void front.close())
    await manager.renewNow()
    expect(await shownCertificate((front.address() as AddressInfo).port, 'swarm-manager')).toBe(manager.certificate)
  })
})
