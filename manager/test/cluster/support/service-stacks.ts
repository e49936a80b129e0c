import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { type ClientHttp2Session, connect, createSecureServer } from 'node:http2'
import { createServer, get } from 'node:https'
import { text } from 'node:stream/consumers'
import type { Server, TLSSocket } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import type { Callee, ServiceTls } from 'leastwise'
import * as undici from 'undici'
import { onTestFinished } from 'vitest'
import { listening } from '../../../../test/blocks/mtls/support/hot-tls-support.ts'

/** One end of a call between services. */
export interface End {
  readonly tls: ServiceTls
  readonly callee: Callee
  readonly trustBundle: () => string
}

/** A server and its client. */
export interface Line {
  readonly name: string
  /** Resolves with `ok`. */
  readonly ask: () => Promise<string>
  /** Resolves when the server has the request. `answer` is `ok` after `release`, or `failed`. */
  readonly hold: () => Promise<{ readonly answer: Promise<string>; readonly release: () => void }>
  /** The connections that the server has open. */
  readonly open: () => readonly TLSSocket[]
}

type Respond = (path: string, end: () => void) => void

interface Stack {
  readonly name: string
  readonly serve: (tls: ServiceTls, respond: Respond) => Server
  readonly connect: (tls: ServiceTls, to: End, port: number) => (path: string) => Promise<string>
}

const everybody = { admit: () => true }
const asIs = (bytes: Buffer): Buffer => bytes
const call = {
  ...{ requestSerialize: asIs, requestDeserialize: asIs, responseSerialize: asIs, responseDeserialize: asIs },
  ...{ path: '/Clerk/Call', requestStream: false, responseStream: false },
}

const serveHttps: Stack['serve'] = (tls, respond) => {
  const server = createServer({ ...tls.serverOptions(), keepAliveTimeout: 60_000 }, (request, response) => {
    respond(request.url ?? '', () => response.end('ok'))
  })
  tls.serve(server, everybody)
  return server
}

const STACKS: readonly Stack[] = [
  {
    name: 'node:https',
    serve: serveHttps,
    connect: (tls, to, port) => async (path) => {
      const request = get({ host: '127.0.0.1', port, path, agent: tls.agent(to.callee) })
      return await text(((await once(request, 'response')) as [IncomingMessage])[0])
    },
  },
  {
    name: 'undici',
    serve: serveHttps,
    connect: (tls, to, port) => async (path) => {
      const dispatcher = tls.dispatcher(undici, to.callee)
      return await (await undici.request(`https://127.0.0.1:${port}${path}`, { dispatcher })).body.text()
    },
  },
  {
    name: 'node:http2 without a certificate',
    serve: (tls, respond) => {
      const server = createSecureServer(tls.serverOptions(['h2']), (request, response) => {
        request.resume().on('end', () => {
          respond(request.url, () => response.end('ok'))
        })
      })
      tls.serve(server, everybody)
      return server
    },
    connect: (_, to, port) => {
      const servername = 'role' in to.callee ? 'swarm-manager' : 'swarm-worker'
      let session: ClientHttp2Session | null = null
      return async (path) => {
        if (session === null || session.closed || session.destroyed)
          session = connect(`https://127.0.0.1:${port}`, { ca: to.trustBundle(), servername }).on('error', () => null)
        return await text(session.request({ ':method': 'POST', ':path': path }).end())
      }
    },
  },
  {
    name: 'gRPC',
    serve: (tls, respond) => {
      const clerk = new grpc.Server()
      const answer: grpc.handleUnaryCall<Buffer, Buffer> = ({ request }, done) => {
        respond(request.toString(), () => {
          done(null, Buffer.from('ok'))
        })
      }
      clerk.addService({ call }, { call: answer })
      return tls.serveGrpc(grpc, clerk, everybody)
    },
    connect: (tls, to, port) => {
      const target = `127.0.0.1:${port}`
      const channelOverride = tls.grpcChannel(grpc, { target, ...to.callee })
      const client = new grpc.Client(target, grpc.credentials.createInsecure(), { channelOverride })
      onTestFinished(() => {
        client.close()
      })
      return async (path) =>
        await new Promise((resolve, reject) => {
          client.makeUnaryRequest(call.path, asIs, asIs, Buffer.from(path), (error, answer) => {
            if (error === null) resolve(String(answer))
            else reject(error)
          })
        })
    },
  },
]

async function openLine({ name, serve, connect: dial }: Stack, from: End, to: End): Promise<Line> {
  const held: ((release: () => void) => void)[] = []
  const server = serve(to.tls, (path, end) => {
    if (path === '/hold') held.shift()?.(end)
    else end()
  })
  const sockets: TLSSocket[] = []
  server.on('secureConnection', (socket) => sockets.push(socket))
  const request = dial(from.tls, to, await listening(server))
  return {
    name,
    ask: async () => await request('/'),
    hold: async () => {
      const arrived = new Promise<() => void>((resolve) => held.push(resolve))
      const answer = request('/hold').then(
        (body) => body || 'failed',
        () => 'failed',
      )
      return { answer, release: await arrived }
    },
    open: () => sockets.filter(({ destroyed }) => !destroyed),
  }
}

/** A line for each library. `onlyNodes` leaves out the client that shows no certificate. */
export const openLines = async (from: End, to: End, { onlyNodes = false } = {}): Promise<readonly Line[]> =>
  await Promise.all(
    STACKS.filter(({ name }) => !onlyNodes || !name.includes('without')).map(
      async (stack) => await openLine(stack, from, to),
    ),
  )
