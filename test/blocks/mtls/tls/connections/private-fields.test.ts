import { once } from 'node:events'
import { createSecureServer } from 'node:http2'
import { Duplex } from 'node:stream'
import { connect, createServer, type TLSSocket, type TlsOptions } from 'node:tls'
import { format } from 'node:util'
import * as grpc from '@grpc/grpc-js'
import { type HotTls, hotGrpcChannel, hotTls, serveGrpc } from 'leastwise/identity/node/parts'
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  hideKeyOf,
  hideKeyOfContext,
  serverOf,
  sessionIdContextOf,
  sessionOf,
  underlyingStreamOf,
  watchGrpcCall,
} from '../../../../../blocks/mtls/src/tls/connections/private-fields.ts'
import { contextSettingsOf } from '../../../../../blocks/mtls/src/tls/options/stock-settings.ts'
import { secureContextOptions } from '../../../../../blocks/mtls/src/tls/options/tls-options.ts'
import { type TestNode, testCluster } from '../../../../support/test-authority.ts'
import { listening } from '../../support/hot-tls-support.ts'
import { dial, identityOf, listen } from '../../support/tls-support.ts'

let node: TestNode
beforeAll(async () => {
  node = await (await testCluster()).issue({ role: 'manager' })
})

describe('the private members of @grpc/grpc-js', () => {
  /** Opens a channel to a gRPC server without methods. */
  async function openChannel(hot: HotTls, credentials: typeof grpc.credentials): Promise<grpc.Channel> {
    const served = hotTls(identityOf(node))
    const server = createServer(served.serverOptions())
    const service = new grpc.Server()
    serveGrpc(served, server, () => service.createConnectionInjector(grpc.ServerCredentials.createInsecure()))
    const target = `127.0.0.1:${await listening(server)}`
    // The built-in handshake would use the IP address as the server name, which Node 26 refuses.
    const options = { target, channel: { 'grpc.ssl_target_name_override': 'swarm-manager' } }
    const channel = hotGrpcChannel(hot, { credentials, Channel: grpc.Channel }, options)
    onTestFinished(() => {
      channel.close()
    })
    return channel
  }

  const errorOfCall = async (channelOverride: grpc.Channel): Promise<grpc.ServiceError | null> =>
    await new Promise((resolve) => {
      const client = new grpc.Client('', grpc.credentials.createInsecure(), { channelOverride })
      client.makeUnaryRequest('/test.Service/Absent', (sent: string) => Buffer.from(sent), String, '', resolve)
    })

  it('_createSecureConnector lets admit check the connection of a channel', async () => {
    const admit = vi.fn<() => void>()
    const channel = await openChannel(hotTls(identityOf(node), { admit }), grpc.credentials)
    expect(await errorOfCall(channel)).toMatchObject({ code: grpc.status.UNIMPLEMENTED })
    expect(admit).toHaveBeenCalledOnce()
  })

  it('the socket of a channel shows its HTTP/2 session', async () => {
    const hot = hotTls(identityOf(node))
    const dialed = vi.spyOn(hot, 'dial')
    await errorOfCall(await openChannel(hot, grpc.credentials))
    expect(sessionOf(dialed.mock.results[0]!.value as TLSSocket)).toMatchObject({ alpnProtocol: 'h2' })
  })

  it('a call fails if the library ignores the replaced _createSecureConnector', async () => {
    const createFromSecureContext: typeof grpc.credentials.createFromSecureContext = (...given) => {
      const made = grpc.credentials.createFromSecureContext(...given)
      const builtIn = made._createSecureConnector.bind(made)
      return Object.defineProperty(made, '_createSecureConnector', { get: () => builtIn, set: () => undefined })
    }
    const channel = await openChannel(hotTls(identityOf(node)), { ...grpc.credentials, createFromSecureContext })
    const error = await errorOfCall(channel)
    expect(error?.code).toBe(grpc.status.UNAVAILABLE)
    expect(error?.message).toContain('this version of @grpc/grpc-js is not supported')
  })

  it('addStatusWatcher reports the end of a call', async () => {
    const channel = await openChannel(hotTls(identityOf(node)), grpc.credentials)
    const call = channel.createCall('/test.Service/Absent', Infinity, null, null, null)
    const onEnd = vi.fn<() => void>()
    expect(watchGrpcCall(call, onEnd)).toBe(true)
    expect(onEnd).not.toHaveBeenCalled()
    call.cancelWithStatus(grpc.status.CANCELLED, 'the test has ended')
    expect(onEnd).toHaveBeenCalledOnce()
  })
})

describe('the undocumented fields of a TLS server', () => {
  it('server of the socket in an SNICallback is the accepting server', async () => {
    const hot = hotTls(identityOf(node))
    let found: unknown = null
    const { server, port } = await listen({
      ...hot.serverOptions(),
      SNICallback(this: object, _name, done) {
        found = serverOf(this)
        done(null)
      },
    })
    await dial(port, hot.clientOptions('swarm-manager'))
    expect(found).toBe(server)
  })

  it('sessionIdContext has the option of that name', () => {
    expect(sessionIdContextOf(createServer({ sessionIdContext: 'marker' }))).toBe('marker')
  })

  it('a server has its TLS settings as fields', () => {
    const settings = {
      ciphers: 'ECDHE-ECDSA-AES256-GCM-SHA384',
      crl: [],
      dhparam: 'auto',
      ecdhCurve: 'P-384',
      honorCipherOrder: false,
      maxVersion: 'TLSv1.3',
      minVersion: 'TLSv1.3',
      secureOptions: 0x4000,
      sessionTimeout: 7,
      sigalgs: 'ECDSA+SHA256',
    } satisfies TlsOptions
    expect(contextSettingsOf(createServer(settings))).toMatchObject(settings)
    const secureProtocol = 'TLSv1_2_method'
    expect(contextSettingsOf(createServer({ secureProtocol }))).toMatchObject({ secureProtocol })
  })
})

/** Returns a stream that passes each write to the input of another stream. */
const streamTo = (other: () => Duplex): Duplex =>
  new Duplex({
    read: () => undefined,
    write: (chunk, _encoding, done) => {
      setImmediate(() => {
        other().push(chunk)
        done()
      })
    },
  })

it('the field _handle._parentWrap.stream of a TLS socket has the stream that the server has accepted', async () => {
  const options = secureContextOptions(await (await testCluster()).issue({ role: 'manager' }))
  const accepted: Duplex = streamTo(() => dialled)
  const dialled: Duplex = streamTo(() => accepted)
  const server = createServer(options)
  server.emit('connection', accepted)
  const client = connect({ ...options, socket: dialled, servername: 'swarm-manager' })
  const [socket] = (await once(server, 'secureConnection')) as [TLSSocket]
  onTestFinished(() => {
    for (const end of [client, socket]) end.destroy()
  })
  expect(underlyingStreamOf(socket)).toBe(accepted)
})

it.each([
  ['TLS', (options: TlsOptions) => createServer(options)],
  ['HTTP/2', (options: TlsOptions) => createSecureServer(options)],
])('the placeholder for hidden properties prints no key of a server of %s, also after a renewal', (_, create) => {
  // A key as text does not hide itself.
  const { key, cert } = secureContextOptions(node)
  const options = { key: (key as Buffer).toString(), cert }
  const server = create(options)
  expect(format('%o', server)).toContain('PRIVATE KEY')
  hideKeyOf(server)
  server.setSecureContext(options)
  expect(format('%o', server)).not.toContain('PRIVATE KEY')
  expect(Reflect.get(server, 'key')).toBe(options.key)
})

it('a context as Deno makes it keeps its key for a copy, and shows it to no logger', () => {
  const secureContext = hideKeyOfContext(hideKeyOfContext({ context: { key: 'PRIVATE KEY' } }))
  expect({ ...secureContext.context }).toEqual({ key: 'PRIVATE KEY' })
  expect(format('%o %j', secureContext, secureContext)).not.toContain('PRIVATE KEY')
})
