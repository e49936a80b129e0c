// Each TLS option has a test here that fails without it, even where Node's default is the same.
import { once } from 'node:events'
import { createServer, type ServerOptions } from 'node:https'
import tls, { type ConnectionOptions, type TLSSocket } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import {
  anonymousContextOptions,
  clientContextOptions,
  hotAgent,
  hotGrpcChannel,
  hotTls,
  serverContextOptions,
} from 'leastwise/identity/node/parts'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { httpsPost } from '../../../../../blocks/external/src/ca/node/https-post.ts'
import { createAnonymousDialer } from '../../../../../blocks/mtls/src/tls/clients/anonymous-dialer.ts'
import { secureContextOptions } from '../../../../../blocks/mtls/src/tls/options/tls-options.ts'
import type { ManagerTrust } from '../../../../../blocks/mtls/src/tls/peers/manager-check.ts'
import { listenForTest, setProxyVariables } from '../../../../support/forward-proxy.ts'
import { testCluster } from '../../../../support/test-authority.ts'
import { codeOf } from '../../../machine/grpc-support.ts'
import { ask } from '../../../machine/support.ts'
import { openServer } from '../../../protocol/support.ts'

const cluster = await testCluster()
const [manager, worker] = [await cluster.issue({ role: 'manager' }), await cluster.issue()]
const stranger = await (await testCluster()).issue({ role: 'manager' })
const TLS_1_1 = { minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' } as const
const TLS_1_2 = { maxVersion: 'TLSv1.2' } as const
const WITHOUT_AEAD = { ...TLS_1_2, ciphers: 'ECDHE-ECDSA-AES128-SHA256' }

// The host has weakened the defaults of its process.
beforeEach(() => {
  const { DEFAULT_MIN_VERSION } = tls
  Object.assign(tls, { DEFAULT_MIN_VERSION: 'TLSv1' })
  vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0')
  return () => {
    Object.assign(tls, { DEFAULT_MIN_VERSION })
    vi.unstubAllEnvs()
  }
})

interface Address {
  readonly host: string
  readonly port: number
}

const listen = async (server: tls.Server): Promise<Address> => ({
  host: '127.0.0.1',
  port: Number((await listenForTest(server)).split(':')[1]),
})

async function secured(socket: TLSSocket): Promise<TLSSocket> {
  onTestFinished(() => void socket.destroy())
  await once(
    socket.on('error', () => undefined),
    'secureConnect',
  )
  return socket.resume()
}

const dial = async (address: Address, options: ConnectionOptions = {}): Promise<TLSSocket> =>
  await secured(tls.connect({ ...address, rejectUnauthorized: false, ...options }))

const renegotiate = async (socket: TLSSocket): Promise<string> =>
  await new Promise((resolve) => {
    socket.on('error', (error) => resolve(codeOf(error)))
    socket.renegotiate({}, (error) => resolve(error === null ? 'renegotiated' : codeOf(error)))
  })

/** A server with none of our options. */
function stockServer(node = manager, options: ServerOptions = {}): tls.Server {
  const { key, cert } = secureContextOptions(node)
  return createServer({ key, cert, ...options }, (_request, response) => response.end('answered'))
}

function renewedServer(settings: ServerOptions): tls.Server {
  const hot = hotTls(manager)
  const server = tls.createServer({ ...hot.serverOptions(), ...settings })
  hot.serve(server)
  hot.update(manager)
  return server
}

describe.each<[string, () => tls.Server | Promise<tls.Server>]>([
  ['serverContextOptions', () => tls.createServer(serverContextOptions(manager))],
  ['a renewed identity and weaker settings', () => renewedServer({ minVersion: 'TLSv1', secureOptions: 0 })],
  ['serveHttps', async () => (await openServer()).me.serveHttps({})],
])('a server with %s', (_name, create) => {
  it('refuses TLS 1.1, and a cipher without authenticated encryption', async () => {
    const address = await listen(await create())
    await expect(dial(address, TLS_1_1)).rejects.toThrow('alert protocol version')
    await expect(dial(address, WITHOUT_AEAD)).rejects.toThrow('alert handshake failure')
  })

  it('chooses the cipher by its own order, and gives no session ticket', async () => {
    const ciphers = 'ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384'
    const socket = await dial(await listen(await create()), { ...TLS_1_2, ciphers })
    expect([socket.getCipher().name, socket.getTLSTicket()]).toEqual(['ECDHE-ECDSA-AES256-GCM-SHA384', undefined])
  })

  it('refuses a renegotiation', async () => {
    const server = (await create()).on('secureConnection', (socket) => socket.on('error', () => undefined))
    expect(await renegotiate(await dial(await listen(server), TLS_1_2))).toBe('ERR_SSL_NO_RENEGOTIATION')
  })
})

it('a server verifies the certificate of a client, and lets a client without one finish its handshake', async () => {
  const seen: unknown[] = []
  const server = renewedServer({}).on('secureConnection', (socket) => {
    seen.push([socket.authorized, socket.alpnProtocol])
    socket.end()
  })
  const address = await listen(server)
  for (const options of [clientContextOptions(worker), {}]) await once(await dial(address, options), 'close')
  expect(seen).toEqual([
    [true, 'h2'],
    [false, false],
  ])
})

it("a server keeps the host's limits on the version of TLS after a renewal", async () => {
  await expect(dial(await listen(renewedServer({ minVersion: 'TLSv1.3' })), TLS_1_2)).rejects.toThrow(
    'protocol version',
  )
  const onlyOld = renewedServer({ minVersion: undefined, secureProtocol: 'TLSv1_2_method' })
  expect((await dial(await listen(onlyOld))).getProtocol()).toBe('TLSv1.2')
})

it('a secure context has our order of ciphers without the default of a server of Node', () => {
  expect(secureContextOptions(manager).honorCipherOrder).toBe(true)
})

it('serveHttps gives a handshake ten seconds', async () => {
  const { server, url } = await openServer()
  using limit = vi.spyOn(tls.TLSSocket.prototype, 'setTimeout')
  await Promise.all([once(server, 'secureConnection'), dial({ host: '127.0.0.1', port: Number(new URL(url).port) })])
  expect(limit.mock.calls[0]?.[0]).toBe(10_000)
})

const { trustBundle } = worker
const protocols = ['http/1.1'] as const

describe.each<[string, (to: Address, managers?: ManagerTrust) => TLSSocket]>([
  ['clientContextOptions', (to, trust) => tls.connect({ ...to, ...clientContextOptions(worker, undefined, trust) })],
  [
    'anonymousContextOptions',
    (to, trust) => tls.connect({ ...to, ...anonymousContextOptions(trustBundle, undefined, trust) }),
  ],
  [
    'the options of hotTls',
    (to, managers = {}) => tls.connect({ ...to, ...hotTls(worker, { managers }).clientOptions(undefined, protocols) }),
  ],
  ['the dialer of hotTls', (to, managers = {}) => hotTls(worker, { managers }).dial({ ...to, protocols })],
  ['the dialer of a join', (to, trust) => createAnonymousDialer(trustBundle, trust).dial({ ...to, protocols })],
])('a client with %s', (_name, connect) => {
  const reach = async (server: tls.Server, trust?: ManagerTrust): Promise<TLSSocket> =>
    await secured(connect(await listen(server), trust))

  it('refuses a manager of another root, a worker, and a manager that its authorizer refuses', async () => {
    await expect(reach(stockServer(stranger))).rejects.toMatchObject({ code: 'UNABLE_TO_VERIFY_LEAF_SIGNATURE' })
    await expect(reach(stockServer(worker))).rejects.toMatchObject({ code: 'ERR_TLS_CERT_ALTNAME_INVALID' })
    await expect(reach(stockServer(), { authorize: () => expect.unreachable('vetoed') })).rejects.toThrow('vetoed')
  })

  it('offers only authenticated encryption', async () => {
    await expect(reach(stockServer(manager, WITHOUT_AEAD))).rejects.toThrow('alert handshake failure')
  })

  it('names its protocol, takes no session ticket, and refuses a renegotiation', async () => {
    const socket = await reach(stockServer(manager, TLS_1_2))
    expect([socket.alpnProtocol, socket.getTLSTicket()]).toEqual(['http/1.1', undefined])
    expect(await renegotiate(socket)).toBe('ERR_SSL_NO_RENEGOTIATION')
  })
})

it("a request's own options give an agent neither other roots, nor TLS 1.1, nor an unverified server", async () => {
  const weak = { ...TLS_1_1, ...TLS_1_2, ca: stranger.trustBundle, rejectUnauthorized: false }
  const get = async (server: tls.Server): Promise<string> =>
    await ask(`https://${await listenForTest(server)}`, { ...weak, agent: hotAgent(hotTls(worker)).agent })
  expect(await get(stockServer())).toBe('answered')
  await expect(get(stockServer(stranger))).rejects.toMatchObject({ code: 'UNABLE_TO_VERIFY_LEAF_SIGNATURE' })
  await expect(get(stockServer(manager, TLS_1_1))).rejects.toThrow('unsupported protocol')
})

it("gRPC's own handshake, which lacks our checks, accepts no server", () => {
  const createFromSecureContext = vi.fn(grpc.credentials.createFromSecureContext)
  hotGrpcChannel(
    hotTls(worker),
    { ...grpc, credentials: { createFromSecureContext } },
    { target: '127.0.0.1:1' },
  ).close()
  const verify = createFromSecureContext.mock.calls[0]?.[1]
  expect(verify?.checkServerIdentity?.('swarm-manager', {} as never)).toBeInstanceOf(Error)
})

it.each([
  ['a', worker],
  ['no', null],
])('a client with %s certificate does not take a manager for the external CA', async (_name, own) => {
  setProxyVariables()
  const offers: unknown[] = []
  const server = stockServer(manager, {
    ALPNCallback: (offer) => {
      offers.push(offer.protocols)
      return 'http/1.1'
    },
  })
  const [url, { signal }] = [`https://${await listenForTest(server)}`, new AbortController()]
  const request = { url, signal, body: new Uint8Array(0), deadlineMs: 60_000, maxAnswerBytes: 99 }
  await expect(httpsPost({ identity: () => own, serverRoots: trustBundle }).post(request)).rejects.toThrowCode(
    'EXTERNAL_CA_UNTRUSTED',
  )
  expect(offers).toEqual([['http/1.1']])
})
