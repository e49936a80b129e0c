import { once } from 'node:events'
import { connect, createSecureServer, type Http2ServerRequest } from 'node:http2'
import { createServer } from 'node:https'
import { text } from 'node:stream/consumers'
import { createCsr } from 'leastwise/identity'
import {
  clientContextOptions,
  createNodeKey,
  exportPrivateKey,
  type Identity,
  openIdentity,
} from 'leastwise/identity/node/parts'
import * as undici from 'undici'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'
import { addressOf, answersDuringRenewals, codeOf } from '../../grpc-support.ts'
import { closedAtEnd, listen, newGrant, serve, testCa, testMachine, wrong } from '../../support.ts'

async function managerAndWorker() {
  const ca = await testCa()
  const manager = closedAtEnd(await openIdentity({ directory: tempDir(), ca }))
  return { ca, manager, worker: await testMachine(ca) }
}

/** Returns the URL of a server that never ends its responses. */
const serveEndlessly = async (identity: Identity): Promise<string> =>
  await listen(createServer(identity.serverOptions(), (_request, response) => response.write('begun')))

describe.each([
  ['the fetch of Node', fetch as unknown as typeof undici.fetch],
  ['the fetch of undici', undici.fetch],
])('identity.dispatcher with %s', (_name, send) => {
  const get = async (url: string, dispatcher: undici.Agent): Promise<string> =>
    await send(url, { dispatcher }).then(
      async (response) => await response.text(),
      (error: unknown) => codeOf((error as Error).cause),
    )

  it('loses no request while both sides renew, and shows the new certificate', async () => {
    const { manager, worker } = await managerAndWorker()
    const url = await serve(manager, (request) =>
      String(manager.peerOf(request)[request.url === '/' ? 'nodeId' : 'fingerprint']),
    )
    const dispatcher = worker.dispatcher(undici)
    const before = await get(`${url}/fingerprint`, dispatcher)
    expect(await answersDuringRenewals([manager, worker], async () => await get(url, dispatcher))).toEqual(
      new Set([worker.nodeId]),
    )
    expect(await get(`${url}/fingerprint`, dispatcher)).not.toBe(before)
  })

  it('sends nothing to a server with another role or id, or to an evicted server', async () => {
    const { ca, manager, worker } = await managerAndWorker()
    let requests = 0
    const url = await serve(worker, () => String((requests += 1)))
    expect(await get(url, manager.dispatcher(undici, { role: 'worker' }))).toBe('1')
    expect(await get(url, manager.dispatcher(undici, { nodeId: worker.nodeId }))).toBe('2')
    expect(await get(url, manager.dispatcher(undici))).toBe('ERR_TLS_CERT_ALTNAME_INVALID')
    expect(await get(url, manager.dispatcher(undici, { nodeId: manager.nodeId }))).toBe('PEER_WRONG_NODE')
    const lenient = { connect: { checkServerIdentity: () => undefined } }
    expect(await get(url, manager.dispatcher(undici, { nodeId: manager.nodeId }, lenient))).toBe('PEER_WRONG_NODE')
    await ca.evict(worker.nodeId)
    expect(await get(url, manager.dispatcher(undici, { role: 'worker' }, {}))).toBe('PEER_EVICTED')
    expect(requests).toBe(2)
  })

  it('ends an open response when the server is evicted, and when the identity closes', async () => {
    const { ca, manager, worker } = await managerAndWorker()
    const ofWorker = await send(await serveEndlessly(worker), {
      dispatcher: manager.dispatcher(undici, { role: 'worker' }),
    })
    await ca.evict(worker.nodeId)
    await expect(ofWorker.text()).rejects.toThrow('terminated')

    const [url, dispatcher] = [await serveEndlessly(manager), worker.dispatcher(undici)]
    const ofManager = await send(url, { dispatcher })
    await worker.close()
    await expect(ofManager.text()).rejects.toThrow('terminated')
    expect(await get(url, dispatcher)).toBe('ALREADY_CLOSED')
  })
})

describe('identity.dispatcher', () => {
  it('shares one dispatcher for each wanted server, and refuses wrong arguments', async () => {
    const worker = await testMachine(await testCa())
    expect(worker.dispatcher(undici) === worker.dispatcher(undici, { role: 'manager' })).toBe(true)
    expect(() => worker.dispatcher(wrong({}))).toThrow('identity.dispatcher: give the module undici itself')
    expect(() => worker.dispatcher(undici, wrong({ nodeId: undefined }))).toThrow(TypeError)
    const unchecked = { connect: wrong({ rejectUnauthorized: false }) }
    expect(() => worker.dispatcher(undici, undefined, unchecked)).toThrow('rejectUnauthorized comes from the identity')
    await worker.close()
    expect(() => worker.dispatcher(undici)).toThrowCode('ALREADY_CLOSED')
  })
})

describe('identity.peerOf with node:http2', () => {
  it('identifies the sender, and an eviction cuts the session after the request has ended', async () => {
    const { ca, manager } = await managerAndWorker()
    const requests: Http2ServerRequest[] = []
    const server = createSecureServer(manager.serverOptions(), (request, response) => {
      requests.push(request)
      response.end(manager.peerOf(request, 'worker').nodeId)
    })
    const [key, grant] = [createNodeKey(), newGrant()]
    const certificateChain = await ca.sign((await createCsr(key)).pem, grant)
    const own = { privateKey: exportPrivateKey(key), certificateChain, trustBundle: ca.trustBundle }
    const session = connect(`https://${await addressOf(server)}`, clientContextOptions(own))
    onTestFinished(() => session.destroy())
    const closed = new Promise((resolve) => session.on('error', () => undefined).once('close', resolve))
    expect(await text(session.request())).toBe(grant.nodeId)

    const [request] = requests as [Http2ServerRequest]
    if (!request.stream.destroyed) await once(request.stream, 'close')
    await ca.evict(grant.nodeId)
    await closed
    expect(() => manager.peerOf(request)).toThrowCode('PEER_DISCONNECTED')
  })
})
